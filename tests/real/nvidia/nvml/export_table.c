// Copyright (c) 2026 bettercompute
// GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
// SPDX-License-Identifier: GPL-3.0-or-later

// The table of undocumented functions that nvidia-smi gets from nvmlInternalGetExportTable.
//
// nvml.h does not describe it. The positions and signatures were inferred from the calls of nvidia-smi 535 and 550,
// and the names are ours.

#include "mock.h"

enum { TABLE_LENGTH = 400 };

static nvmlReturn_t not_supported(void) {
    return NVML_ERROR_NOT_SUPPORTED;
}

static nvmlReturn_t do_nothing(void) {
    return NVML_SUCCESS;
}

static nvmlReturn_t parse_pci_address(const char *text, unsigned *domain, unsigned *bus, unsigned *device,
                                      unsigned *function) {
    bool valid = sscanf(text, "%x:%x:%x.%x", domain, bus, device, function) == 4;
    return valid ? NVML_SUCCESS : NVML_ERROR_INVALID_ARGUMENT;
}

static nvmlReturn_t pci_address_by_index(unsigned index, unsigned *domain, unsigned *bus, unsigned *device) {
    REQUIRE(index < gpu_count, NVML_ERROR_INVALID_ARGUMENT);
    *domain = gpus[index].domain;
    *bus = gpus[index].bus;
    *device = 0;
    return NVML_SUCCESS;
}

static nvmlReturn_t is_primary_gpu(nvmlDevice_t device, unsigned *primary) {
    *primary = false;
    return NVML_SUCCESS;
}

// nvidia-smi calls this before a reset. If it fails, nvidia-smi says that resetting is not supported, as in a VM.
static nvmlReturn_t list_nvswitches(unsigned *count) {
    REQUIRE(gpus[0].reset_error != NVML_ERROR_NOT_SUPPORTED, NVML_ERROR_NOT_SUPPORTED);
    *count = 0;
    return NVML_SUCCESS;
}

static nvmlReturn_t list_reset_group(void *group, void *members, unsigned *count) {
    *count = 0;
    return NVML_SUCCESS;
}

static nvmlReturn_t reset_gpus(unsigned count, nvmlDevice_t *devices, nvmlReturn_t *results, unsigned *nvswitches) {
    bool refused = false;
    *nvswitches = 0;
    for (unsigned i = 0; i < count; i++)
        refused |= results[i] = devices[i]->gpu->reset_error;
    // With this error nvidia-smi prints the result of each GPU.
    REQUIRE(!refused, NVML_ERROR_UNKNOWN);
    for (unsigned i = 0; i < count; i++)
        reset_gpu(devices[i]->gpu);
    return NVML_SUCCESS;
}

static nvmlReturn_t list_compute_processes(nvmlDevice_t device, unsigned *count, nvmlProcessInfo_t *processes) {
    const Gpu *gpu = device->gpu;
    NEEDS_GPU(gpu);
    *count = gpu->pid != 0;
    if (gpu->pid && processes)
        *processes = (nvmlProcessInfo_t){
            .pid = gpu->pid, .usedGpuMemory = gpu->process_mib << 20, .gpuInstanceId = -1, .computeInstanceId = -1};
    return NVML_SUCCESS;
}

static nvmlReturn_t list_no_processes(nvmlDevice_t device, unsigned *count) {
    *count = 0;
    return NVML_SUCCESS;
}

static void *table[TABLE_LENGTH] = {
    [0] = (void *)(TABLE_LENGTH * sizeof(void *)),
    [12] = parse_pci_address,
    [20] = is_primary_gpu,
    [26] = do_nothing, // logs a message
    [75] = pci_address_by_index,
    [81] = nvmlDeviceGetHandleByIndex_v2,
    [168] = reset_gpus,
    [169] = list_nvswitches,
    [182] = do_nothing, // allocates the group of GPUs that must be reset together
    [183] = list_reset_group,
    [184] = do_nothing, // frees the group
    [213] = list_compute_processes,
    [214] = list_no_processes,
    [215] = list_no_processes,
};

nvmlReturn_t nvmlInternalGetExportTable(void ***result, const void *table_id) {
    for (unsigned i = 0; i < TABLE_LENGTH; i++)
        if (!table[i])
            table[i] = not_supported;
    *result = table;
    return NVML_SUCCESS;
}
