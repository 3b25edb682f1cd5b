// Copyright (c) 2026 bettercompute
// GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
// SPDX-License-Identifier: GPL-3.0-or-later

// The system and whole GPUs: identity, power, ECC, compute mode and fabric.

#include "mock.h"

nvmlReturn_t nvmlInitWithFlags(unsigned flags) {
    return injected_error("nvmlInit");
}

nvmlReturn_t nvmlInit_v2(void) {
    return nvmlInitWithFlags(0);
}

nvmlReturn_t nvmlShutdown(void) {
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlSystemGetDriverVersion(char *version, unsigned length) {
    snprintf(version, length, "%s", driver_version);
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlSystemGetNVMLVersion(char *version, unsigned length) {
    snprintf(version, length, "12.%s", driver_version);
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlSystemGetProcessName(unsigned pid, char *name, unsigned length) {
    for (const Gpu *gpu = gpus; gpu < gpus + gpu_count; gpu++) {
        if (gpu->pid == pid) {
            snprintf(name, length, "%s", gpu->process_name);
            return NVML_SUCCESS;
        }
    }
    return NVML_ERROR_NOT_FOUND;
}

// `nvidia-smi -q` needs an event set, though it waits for no event.
nvmlReturn_t nvmlEventSetCreate(nvmlEventSet_t *set) {
    *set = NULL;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlEventSetFree(nvmlEventSet_t set) {
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetCount_v2(unsigned *count) {
    *count = gpu_count;
    return NVML_SUCCESS;
}

// A draining GPU is not listed, so the addresses on the last bus stand for one.
nvmlReturn_t nvmlDeviceQueryDrainState(nvmlPciInfo_t *pci, nvmlEnableState_t *state) {
    *state = pci->bus == 0xFF;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetHandleByIndex_v2(unsigned index, nvmlDevice_t *device) {
    REQUIRE(index < gpu_count, NVML_ERROR_INVALID_ARGUMENT);
    REQUIRE(!gpus[index].handle_error, gpus[index].handle_error);
    *device = &gpus[index].device;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetIndex(nvmlDevice_t device, unsigned *index) {
    *index = device->gpu - gpus;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetName(nvmlDevice_t device, char *name, unsigned length) {
    char profile[NVML_DEVICE_NAME_V2_BUFFER_SIZE] = "";
    if (device->instance)
        compute_profile_name(device->instance->parent, device->instance->slices, profile);
    snprintf(name, length, "%s%s%s", device->gpu->name, device->instance ? " " : "", profile);
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetUUID(nvmlDevice_t device, char *uuid, unsigned length) {
    snprintf(uuid, length, "%s", device->instance ? device->instance->uuid : device->gpu->uuid);
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetPciInfo_v3(nvmlDevice_t device, nvmlPciInfo_t *pci) {
    *pci = (nvmlPciInfo_t){.domain = device->gpu->domain, .bus = device->gpu->bus};
    snprintf(pci->busId, sizeof pci->busId, NVML_DEVICE_PCI_BUS_ID_FMT, pci->domain, pci->bus, 0);
    snprintf(pci->busIdLegacy, sizeof pci->busIdLegacy, NVML_DEVICE_PCI_BUS_ID_LEGACY_FMT, pci->domain, pci->bus, 0);
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetPciInfoExt(nvmlDevice_t device, nvmlPciInfoExt_t *pci) {
    *pci = (nvmlPciInfoExt_t){.version = pci->version, .domain = device->gpu->domain, .bus = device->gpu->bus};
    snprintf(pci->busId, sizeof pci->busId, NVML_DEVICE_PCI_BUS_ID_FMT, pci->domain, pci->bus, 0);
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetArchitecture(nvmlDevice_t device, nvmlDeviceArchitecture_t *architecture) {
    *architecture = device->gpu->architecture;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetVirtualizationMode(nvmlDevice_t device, nvmlGpuVirtualizationMode_t *mode) {
    *mode = NVML_GPU_VIRTUALIZATION_MODE_NONE;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetMemoryInfo_v2(nvmlDevice_t device, nvmlMemory_v2_t *memory) {
    NEEDS_GPU(device->gpu);
    REQUIRE(device->gpu->memory_mib, NVML_ERROR_NOT_SUPPORTED);
    memory->total = memory->free = (unsigned long long)device->gpu->memory_mib << 20;
    memory->used = memory->reserved = 0;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetPersistenceMode(nvmlDevice_t device, nvmlEnableState_t *mode) {
    NEEDS_GPU(device->gpu);
    *mode = device->gpu->persistence;
    return NVML_SUCCESS;
}

// nvidia-smi turns persistence mode off for the time of a reset.
nvmlReturn_t nvmlDeviceSetPersistenceMode(nvmlDevice_t device, nvmlEnableState_t mode) {
    NEEDS_GPU(device->gpu);
    device->gpu->persistence = mode;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetComputeMode(nvmlDevice_t device, nvmlComputeMode_t *mode) {
    NEEDS_GPU(device->gpu);
    *mode = device->gpu->compute_mode;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceSetComputeMode(nvmlDevice_t device, nvmlComputeMode_t mode) {
    NEEDS_GPU(device->gpu);
    REQUIRE(device->gpu->mig != 1 || mode != NVML_COMPUTEMODE_EXCLUSIVE_PROCESS, NVML_ERROR_NOT_SUPPORTED);
    device->gpu->compute_mode = mode;
    return NVML_SUCCESS;
}

static nvmlReturn_t read_power(const Gpu *gpu, unsigned milliwatts, unsigned *result) {
    REQUIRE(!gpu->query_error, gpu->query_error);
    REQUIRE(gpu->max_power_mw, NVML_ERROR_NOT_SUPPORTED);
    *result = milliwatts;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetPowerManagementLimit(nvmlDevice_t device, unsigned *limit) {
    return read_power(device->gpu, device->gpu->power_mw, limit);
}

nvmlReturn_t nvmlDeviceGetPowerManagementDefaultLimit(nvmlDevice_t device, unsigned *limit) {
    return read_power(device->gpu, device->gpu->max_power_mw, limit);
}

nvmlReturn_t nvmlDeviceGetPowerManagementLimitConstraints(nvmlDevice_t device, unsigned *min, unsigned *max) {
    *min = device->gpu->min_power_mw;
    return read_power(device->gpu, device->gpu->max_power_mw, max);
}

static nvmlReturn_t read_field(const Gpu *gpu, nvmlFieldValue_t *field) {
    bool is_of_link = field->fieldId == NVML_FI_DEV_NVLINK_GET_STATE || field->fieldId == NVML_FI_DEV_NVLINK_GET_SPEED;
    REQUIRE(is_of_link || field->scopeId == NVML_POWER_SCOPE_GPU, NVML_ERROR_NOT_SUPPORTED);
    switch (field->fieldId) {
    case NVML_FI_DEV_POWER_MIN_LIMIT: return read_power(gpu, gpu->min_power_mw, &field->value.uiVal);
    case NVML_FI_DEV_POWER_MAX_LIMIT:
    case NVML_FI_DEV_POWER_DEFAULT_LIMIT: return read_power(gpu, gpu->max_power_mw, &field->value.uiVal);
    case NVML_FI_DEV_POWER_CURRENT_LIMIT:
    case NVML_FI_DEV_POWER_REQUESTED_LIMIT: return read_power(gpu, gpu->power_mw, &field->value.uiVal);
    case NVML_FI_DEV_NVLINK_LINK_COUNT:
        field->value.uiVal = strlen(gpu->nvlinks);
        return NVML_SUCCESS;
    case NVML_FI_DEV_NVLINK_GET_STATE:
        REQUIRE(field->scopeId < strlen(gpu->nvlinks), NVML_ERROR_NOT_SUPPORTED);
        field->value.uiVal = gpu->nvlinks[field->scopeId] == '1';
        return NVML_SUCCESS;
    case NVML_FI_DEV_NVLINK_GET_SPEED:
        field->value.uiVal = 25000;
        return NVML_SUCCESS;
    default: return NVML_ERROR_NOT_SUPPORTED;
    }
}

nvmlReturn_t nvmlDeviceGetNvLinkState(nvmlDevice_t device, unsigned link, nvmlEnableState_t *state) {
    NEEDS_GPU(device->gpu);
    REQUIRE(link < strlen(device->gpu->nvlinks), NVML_ERROR_NOT_SUPPORTED);
    *state = device->gpu->nvlinks[link] == '1';
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetFieldValues(nvmlDevice_t device, int count, nvmlFieldValue_t *fields) {
    NEEDS_GPU(device->gpu);
    for (nvmlFieldValue_t *field = fields; field < fields + count; field++) {
        field->valueType = NVML_VALUE_TYPE_UNSIGNED_INT;
        field->value.ullVal = 0;
        field->nvmlReturn = read_field(device->gpu, field);
    }
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceSetPowerManagementLimit(nvmlDevice_t device, unsigned limit) {
    Gpu *gpu = device->gpu;
    NEEDS_GPU(gpu);
    REQUIRE(gpu->max_power_mw, NVML_ERROR_NOT_SUPPORTED);
    REQUIRE(gpu->min_power_mw <= limit && limit <= gpu->max_power_mw, NVML_ERROR_INVALID_ARGUMENT);
    gpu->power_mw = limit;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceSetPowerManagementLimit_v2(nvmlDevice_t device, nvmlPowerValue_v2_t *limit) {
    return nvmlDeviceSetPowerManagementLimit(device, limit->powerValueMw);
}

nvmlReturn_t nvmlDeviceGetEccMode(nvmlDevice_t device, nvmlEnableState_t *current, nvmlEnableState_t *pending) {
    NEEDS_GPU(device->gpu);
    REQUIRE(device->gpu->ecc != UNSUPPORTED, NVML_ERROR_NOT_SUPPORTED);
    *current = device->gpu->ecc;
    *pending = device->gpu->ecc_pending;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceSetEccMode(nvmlDevice_t device, nvmlEnableState_t mode) {
    NEEDS_GPU(device->gpu);
    REQUIRE(device->gpu->ecc != UNSUPPORTED, NVML_ERROR_NOT_SUPPORTED);
    device->gpu->ecc_pending = mode;
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetGpuFabricInfo(nvmlDevice_t device, nvmlGpuFabricInfo_t *fabric) {
    NEEDS_GPU(device->gpu);
    *fabric = (nvmlGpuFabricInfo_t){.state = device->gpu->fabric_state};
    return NVML_SUCCESS;
}

nvmlReturn_t nvmlDeviceGetGpuFabricInfoV(nvmlDevice_t device, nvmlGpuFabricInfoV_t *fabric) {
    NEEDS_GPU(device->gpu);
    *fabric = (nvmlGpuFabricInfoV_t){.version = fabric->version, .state = device->gpu->fabric_state};
    return NVML_SUCCESS;
}

void reset_gpu(Gpu *gpu) {
    gpu->remap_pending = 0;
    gpu->mig = gpu->mig_pending;
    gpu->ecc = gpu->ecc_pending;
    gpu->power_mw = gpu->max_power_mw;
    gpu->compute_mode = NVML_COMPUTEMODE_DEFAULT;
    memset(gpu->instances, 0, sizeof gpu->instances);
}
