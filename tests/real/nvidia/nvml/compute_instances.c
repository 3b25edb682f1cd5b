// Copyright (c) 2026 bettercompute
// GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
// SPDX-License-Identifier: GPL-3.0-or-later

// Compute instances, and the MIG devices that they form.

#include "mock.h"

// The slices of each NVML_COMPUTE_INSTANCE_PROFILE_*, which is also the profile's id.
static const unsigned SLICES[] = {1, 2, 3, 4, 7};
enum { PROFILE_COUNT = sizeof SLICES / sizeof *SLICES };

// The name drops the suffix of the GPU instance's profile: a real A100 fills 1g.10gb+me with "MIG 1g.10gb".
void compute_profile_name(const GpuInstance *parent, unsigned slices, char *name) {
    const Profile *profile = parent->profile;
    int length = strcspn(profile->name, "+-");
    if (slices == profile->slices)
        sprintf(name, "MIG %.*s", length, profile->name);
    else
        sprintf(name, "MIG %uc.%.*s", slices, length, profile->name);
}

static bool offers(const GpuInstance *gi, unsigned profile) {
    unsigned all = gi->profile->slices;
    return profile < PROFILE_COUNT && SLICES[profile] <= all && !(SLICES[profile] == 3 && all == 4);
}

// The members that are set here have the same offsets in versions 2 and 3.
nvmlReturn_t nvmlGpuInstanceGetComputeInstanceProfileInfoV(nvmlGpuInstance_t gi, unsigned profile, unsigned engine,
                                                           nvmlComputeInstanceProfileInfo_v2_t *info) {
    REQUIRE(offers(gi, profile), NVML_ERROR_NOT_SUPPORTED);
    *info = (nvmlComputeInstanceProfileInfo_v2_t){
        .version = info->version,
        .id = profile,
        .sliceCount = SLICES[profile],
        .instanceCount = gi->profile->slices / SLICES[profile],
    };
    compute_profile_name(gi, SLICES[profile], info->name);
    return NVML_SUCCESS;
}

ComputeInstance *add_compute_instance(GpuInstance *parent, unsigned id, unsigned slices, unsigned start) {
    ComputeInstance *ci = &parent->instances[id];
    *ci = (ComputeInstance){.parent = parent, .device = {parent->gpu, ci}, .id = id, .slices = slices, .start = start};
    return ci;
}

static bool is_free(const GpuInstance *gi, unsigned start, unsigned slices) {
    for (const ComputeInstance *ci = gi->instances; ci < gi->instances + MAX_COMPUTE_INSTANCES; ci++)
        if (ci->parent && start < ci->start + ci->slices && ci->start < start + slices)
            return false;
    return true;
}

nvmlReturn_t nvmlGpuInstanceCreateComputeInstance(nvmlGpuInstance_t gi, unsigned profile,
                                                  nvmlComputeInstance_t *instance) {
    NEEDS_GPU(gi->gpu);
    REQUIRE(offers(gi, profile), NVML_ERROR_NOT_SUPPORTED);
    unsigned id = 0, start = 0, slices = SLICES[profile];
    while (!is_free(gi, start, slices))
        start++;
    REQUIRE(start + slices <= gi->profile->slices, NVML_ERROR_INSUFFICIENT_RESOURCES);
    while (gi->instances[id].parent)
        id++;
    *instance = add_compute_instance(gi, id, slices, start);
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlGpuInstanceGetComputeInstances(nvmlGpuInstance_t gi, unsigned profile, nvmlComputeInstance_t *found,
                                                unsigned *count) {
    REQUIRE(offers(gi, profile), NVML_ERROR_NOT_SUPPORTED);
    *count = 0;
    for (ComputeInstance *ci = gi->instances; ci < gi->instances + MAX_COMPUTE_INSTANCES; ci++)
        if (ci->parent && ci->slices == SLICES[profile])
            found[(*count)++] = ci;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlGpuInstanceGetComputeInstanceById(nvmlGpuInstance_t gi, unsigned id, nvmlComputeInstance_t *ci) {
    REQUIRE(id < MAX_COMPUTE_INSTANCES && gi->instances[id].parent, NVML_ERROR_NOT_FOUND);
    *ci = &gi->instances[id];
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlComputeInstanceGetInfo_v2(nvmlComputeInstance_t ci, nvmlComputeInstanceInfo_t *info) {
    unsigned profile = 0;
    while (SLICES[profile] != ci->slices)
        profile++;
    *info = (nvmlComputeInstanceInfo_t){&ci->parent->gpu->device, ci->parent, ci->id, profile, {ci->start, ci->slices}};
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlComputeInstanceDestroy(nvmlComputeInstance_t ci) {
    NEEDS_GPU(ci->parent->gpu);
    REQUIRE(!ci->busy, NVML_ERROR_IN_USE);
    ci->parent = NULL;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetMaxMigDeviceCount(nvmlDevice_t device, unsigned *count) {
    *count = device->gpu->mig == UNSUPPORTED ? 0 : 7;
    return NVML_SUCCESS;
}

// MIG devices are numbered by GPU instance id, then by compute instance id.
nvmlReturn_t nvmlDeviceGetMigDeviceHandleByIndex(nvmlDevice_t device, unsigned index, nvmlDevice_t *found) {
    for (GpuInstance *gi = device->gpu->instances; gi < device->gpu->instances + MAX_GPU_INSTANCES; gi++) {
        for (ComputeInstance *ci = gi->instances; ci < gi->instances + MAX_COMPUTE_INSTANCES; ci++) {
            if (ci->parent && index-- == 0) {
                *found = &ci->device;
                return NVML_SUCCESS;
            }
        }
    }
    return NVML_ERROR_NOT_FOUND;
}

nvmlReturn_t nvmlDeviceIsMigDeviceHandle(nvmlDevice_t device, unsigned *is_mig) {
    *is_mig = device->instance != NULL;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetAttributes_v2(nvmlDevice_t device, nvmlDeviceAttributes_t *attributes) {
    const ComputeInstance *ci = device->instance;
    REQUIRE(ci, NVML_ERROR_NOT_SUPPORTED);
    *attributes = (nvmlDeviceAttributes_t){
        .gpuInstanceSliceCount = ci->parent->profile->slices,
        .computeInstanceSliceCount = ci->slices,
        .memorySizeMB = ci->parent->profile->memory_mib,
    };
    return NVML_SUCCESS;
}
