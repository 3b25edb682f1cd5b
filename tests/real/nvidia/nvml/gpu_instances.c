// Copyright (c) 2026 bettercompute
// GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
// SPDX-License-Identifier: GPL-3.0-or-later

// MIG mode, GPU instance profiles and GPU instances.

#include "mock.h"

#define FOR_EACH_INSTANCE(gi, of) \
    for (GpuInstance *gi = (of)->instances; gi < (of)->instances + MAX_GPU_INSTANCES; gi++) \
        if (gi->gpu)

nvmlReturn_t nvmlDeviceGetMigMode(nvmlDevice_t device, unsigned *current, unsigned *pending) {
    NEEDS_GPU(device->gpu);
    REQUIRE(device->gpu->mig != UNSUPPORTED, NVML_ERROR_NOT_SUPPORTED);
    *current = device->gpu->mig;
    *pending = device->gpu->mig_pending;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceSetMigMode(nvmlDevice_t device, unsigned mode, nvmlReturn_t *activation) {
    Gpu *gpu = device->gpu;
    NEEDS_GPU(gpu);
    REQUIRE(gpu->mig != UNSUPPORTED, NVML_ERROR_NOT_SUPPORTED);
    gpu->mig_pending = mode;
    *activation = gpu->mig == gpu->mig_pending ? NVML_SUCCESS : gpu->mig_mode_error;
    if (gpu->mig == gpu->mig_pending || *activation)
        return NVML_SUCCESS;
    // Only Ampere is reset for a mode change.
    if (gpu->architecture == NVML_DEVICE_ARCH_AMPERE)
        reset_gpu(gpu);
    gpu->mig = mode;
    gpu->compute_mode = NVML_COMPUTEMODE_DEFAULT;
    memset(gpu->instances, 0, sizeof gpu->instances);
    return NVML_SUCCESS;
}

const Profile *profile_by_id(const Gpu *gpu, unsigned id) {
    for (const Profile *profile = gpu->profiles; profile < gpu->profiles + gpu->profile_count; profile++)
        if (profile->id == id)
            return profile;
    return NULL;
}

static const Profile *profile_by_kind(const Gpu *gpu, unsigned kind) {
    for (const Profile *profile = gpu->profiles; profile < gpu->profiles + gpu->profile_count; profile++)
        if (profile->kind == kind)
            return profile;
    return NULL;
}

// The versions of the structure have these members at different offsets.
#define DESCRIBE(info, profile) \
    *(info) = (typeof(*(info))){ \
        .version = (info)->version, \
        .id = (profile)->id, \
        .sliceCount = (profile)->slices, \
        .instanceCount = (profile)->max_count, \
        .memorySizeMB = (profile)->memory_mib, \
    }; \
    snprintf((info)->name, sizeof((info)->name), "MIG %s", (profile)->name)

nvmlReturn_t nvmlDeviceGetGpuInstanceProfileInfoV(nvmlDevice_t device, unsigned kind,
                                                  nvmlGpuInstanceProfileInfo_v2_t *info) {
    NEEDS_GPU(device->gpu);
    const Profile *profile = profile_by_kind(device->gpu, kind);
    REQUIRE(profile, NVML_ERROR_NOT_SUPPORTED);
    if (info->version == nvmlGpuInstanceProfileInfo_v3) {
        DESCRIBE((nvmlGpuInstanceProfileInfo_v3_t *)info, profile);
    } else {
        DESCRIBE(info, profile);
    }
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetGpuInstancePossiblePlacements_v2(nvmlDevice_t device, unsigned id,
                                                           nvmlGpuInstancePlacement_t *placements, unsigned *count) {
    const Profile *profile = profile_by_id(device->gpu, id);
    REQUIRE(profile, NVML_ERROR_NOT_SUPPORTED);
    *count = 0;
    for (unsigned start = 0; profile->starts >> start; start++) {
        if (!(profile->starts >> start & 1))
            continue;
        if (placements)
            placements[*count] = (nvmlGpuInstancePlacement_t){start, profile->size};
        ++*count;
    }
    return NVML_SUCCESS;
}

// How many more instances of the profile its count allows.
static unsigned quota(Gpu *gpu, const Profile *profile) {
    unsigned left = gpu->mig == 1 ? profile->max_count : 0;
    FOR_EACH_INSTANCE(gi, gpu)
        left -= gi->profile == profile;
    return left;
}

static bool fits(Gpu *gpu, const Profile *profile, unsigned start) {
    FOR_EACH_INSTANCE(gi, gpu)
        REQUIRE(start + profile->size <= gi->start || gi->start + gi->profile->size <= start, false);
    return profile->starts >> start & 1 && quota(gpu, profile);
}

nvmlReturn_t nvmlDeviceGetGpuInstanceRemainingCapacity(nvmlDevice_t device, unsigned id, unsigned *count) {
    const Profile *profile = profile_by_id(device->gpu, id);
    REQUIRE(profile, NVML_ERROR_NOT_SUPPORTED);
    *count = 0;
    for (unsigned start = 0; profile->starts >> start && *count < quota(device->gpu, profile); start++)
        *count += fits(device->gpu, profile, start);
    return NVML_SUCCESS;
}

GpuInstance *add_gpu_instance(Gpu *gpu, unsigned id, const Profile *profile, unsigned start) {
    gpu->instances[id] = (GpuInstance){.gpu = gpu, .profile = profile, .id = id, .start = start};
    return &gpu->instances[id];
}

nvmlReturn_t nvmlDeviceCreateGpuInstanceWithPlacement(nvmlDevice_t device, unsigned id,
                                                      const nvmlGpuInstancePlacement_t *placement,
                                                      nvmlGpuInstance_t *instance) {
    Gpu *gpu = device->gpu;
    NEEDS_GPU(gpu);
    const Profile *profile = profile_by_id(gpu, id);
    REQUIRE(profile, NVML_ERROR_NOT_SUPPORTED);
    REQUIRE(fits(gpu, profile, placement->start), NVML_ERROR_INSUFFICIENT_RESOURCES);
    // The id is the position in a binary tree over the GPU: 0 is all of it, 1 and 2 are its halves, and so on.
    unsigned units = profile_by_id(gpu, 0)->size;
    unsigned position = units / profile->size - 1 + placement->start / profile->size;
    *instance = add_gpu_instance(gpu, position, profile, placement->start);
    return NVML_SUCCESS;
}

// Takes the last free place. The real driver does so on an empty A100, and is cleverer after that.
nvmlReturn_t nvmlDeviceCreateGpuInstance(nvmlDevice_t device, unsigned id, nvmlGpuInstance_t *instance) {
    const Profile *profile = profile_by_id(device->gpu, id);
    REQUIRE(profile, NVML_ERROR_NOT_SUPPORTED);
    nvmlGpuInstancePlacement_t placement = {MAX_GPU_INSTANCES, profile->size};
    while (placement.start && !fits(device->gpu, profile, placement.start))
        placement.start--;
    return nvmlDeviceCreateGpuInstanceWithPlacement(device, id, &placement, instance);
}

nvmlReturn_t nvmlDeviceGetGpuInstances(nvmlDevice_t device, unsigned id, nvmlGpuInstance_t *found, unsigned *count) {
    NEEDS_GPU(device->gpu);
    REQUIRE(device->gpu->mig == 1, NVML_ERROR_NOT_SUPPORTED);
    *count = 0;
    FOR_EACH_INSTANCE(gi, device->gpu)
        if (gi->profile->id == id)
            found[(*count)++] = gi;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetGpuInstanceById(nvmlDevice_t device, unsigned id, nvmlGpuInstance_t *instance) {
    REQUIRE(id < MAX_GPU_INSTANCES && device->gpu->instances[id].gpu, NVML_ERROR_NOT_FOUND);
    *instance = &device->gpu->instances[id];
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlGpuInstanceGetInfo(nvmlGpuInstance_t gi, nvmlGpuInstanceInfo_t *info) {
    *info = (nvmlGpuInstanceInfo_t){&gi->gpu->device, gi->id, gi->profile->id, {gi->start, gi->profile->size}};
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlGpuInstanceDestroy(nvmlGpuInstance_t gi) {
    NEEDS_GPU(gi->gpu);
    for (unsigned id = 0; id < MAX_COMPUTE_INSTANCES; id++)
        REQUIRE(!gi->instances[id].parent, NVML_ERROR_IN_USE);
    gi->gpu = NULL;
    return NVML_SUCCESS;
}
