// Copyright (c) 2026 bettercompute
// GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
// SPDX-License-Identifier: GPL-3.0-or-later

// Reads the state from $NVML_MOCK_STATE when the library is loaded, and writes $NVML_MOCK_RESULT at exit.

#include "mock.h"

Gpu gpus[MAX_GPUS];
unsigned gpu_count;
char driver_version[32];

static struct {
    char function[80];
    nvmlReturn_t error;
} failures[16];
static unsigned failure_count;

nvmlReturn_t injected_error(const char *function) {
    // A name also matches its versioned forms, such as nvmlDeviceGetMemoryInfo_v2.
    for (unsigned i = 0; i < failure_count; i++)
        if (!strncmp(function, failures[i].function, strlen(failures[i].function)))
            return failures[i].error;
    return NVML_SUCCESS;
}

// Each line is a keyword and its values. A line describes the last GPU or GPU instance above it.
static bool read_line(const char *line) {
    static Gpu *gpu;
    static GpuInstance *parent;
    unsigned id, profile, slices, start, busy;
    char uuid[64];

    if (!strncmp(line, "gpu ", 4)) {
        gpu = &gpus[gpu_count++];
        gpu->device.gpu = gpu;
        return sscanf(line, "gpu %63s %x:%x:00.0 %u %u %63[^\n]", gpu->uuid, &gpu->domain, &gpu->bus,
                      &gpu->architecture, &gpu->memory_mib, gpu->name) == 6;
    }
    if (!strncmp(line, "profile ", 8)) {
        Profile *next = &gpu->profiles[gpu->profile_count++];
        return sscanf(line, "profile %31s %u %u %u %u %u %u %u", next->name, &next->kind, &next->id, &next->slices,
                      &next->max_count, &next->memory_mib, &next->size, &next->starts) == 8;
    }
    if (sscanf(line, "gi %u %u %u", &id, &profile, &start) == 3) {
        parent = add_gpu_instance(gpu, id, profile_by_id(gpu, profile), start);
        return true;
    }
    if (sscanf(line, "ci %u %u %u %u %63s", &id, &slices, &start, &busy, uuid) == 5) {
        ComputeInstance *instance = add_compute_instance(parent, id, slices, start);
        instance->busy = busy;
        strcpy(instance->uuid, uuid);
        return true;
    }
    if (sscanf(line, "fail %79s %u", failures[failure_count].function, &failures[failure_count].error) == 2) {
        failure_count++;
        return true;
    }
    if (!gpu)
        return sscanf(line, "driver %31s", driver_version) == 1;
    return sscanf(line, "power %u %u %u", &gpu->power_mw, &gpu->min_power_mw, &gpu->max_power_mw) == 3 ||
           sscanf(line, "mig %d %d", &gpu->mig, &gpu->mig_pending) == 2 ||
           sscanf(line, "ecc %d %d", &gpu->ecc, &gpu->ecc_pending) == 2 ||
           sscanf(line, "modes %u %u %u", &gpu->persistence, &gpu->compute_mode, &gpu->fabric_state) == 3 ||
           sscanf(line, "nvlinks %31s", gpu->nvlinks) == 1 ||
           sscanf(line, "health %u %u %u %u %u %u", &gpu->volatile_errors, &gpu->aggregate_errors, &gpu->remap_pending,
                  &gpu->remap_failed, &gpu->slowdown, &gpu->lanes) == 6 ||
           sscanf(line, "lost %u %u", &gpu->handle_error, &gpu->query_error) == 2 ||
           sscanf(line, "blocked %u %u", &gpu->mig_mode_error, &gpu->reset_error) == 2 ||
           sscanf(line, "process %u %llu %63s", &gpu->pid, &gpu->process_mib, gpu->process_name) == 3;
}

static FILE *open_variable(const char *name, const char *mode) {
    FILE *file = fopen(getenv(name), mode);
    if (!file) {
        perror(name);
        abort();
    }
    return file;
}

__attribute__((constructor)) static void read_state(void) {
    FILE *file = open_variable("NVML_MOCK_STATE", "r");
    char line[256];
    while (fgets(line, sizeof line, file)) {
        if (!read_line(line)) {
            fprintf(stderr, "Invalid line in the mock's state: %s", line);
            abort();
        }
    }
    fclose(file);
}

// The result has only the values that nvidia-smi can change.
__attribute__((destructor)) static void write_result(void) {
    FILE *file = open_variable("NVML_MOCK_RESULT", "w");
    for (Gpu *gpu = gpus; gpu < gpus + gpu_count; gpu++) {
        fprintf(file, "gpu %u %d %d %d %d %u %u %u\n", gpu->power_mw, gpu->mig, gpu->mig_pending, gpu->ecc,
                gpu->ecc_pending, gpu->compute_mode, gpu->remap_pending, gpu->persistence);
        for (GpuInstance *gi = gpu->instances; gi < gpu->instances + MAX_GPU_INSTANCES; gi++) {
            if (!gi->gpu)
                continue;
            fprintf(file, "gi %u %u %u\n", gi->id, gi->profile->id, gi->start);
            for (ComputeInstance *ci = gi->instances; ci < gi->instances + MAX_COMPUTE_INSTANCES; ci++)
                if (ci->parent)
                    fprintf(file, "ci %u %u %u\n", ci->id, ci->slices, ci->start);
        }
    }
    fclose(file);
}
