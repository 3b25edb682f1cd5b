// Copyright (c) 2026 bettercompute
// GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
// SPDX-License-Identifier: GPL-3.0-or-later

// The state of the mock NVML. tests/gpu/real_smi.py writes it before nvidia-smi starts and reads it afterwards.

#pragma once

#define NVML_NO_UNVERSIONED_FUNC_DEFS
#include <nvml.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MAX_GPUS = 8, MAX_PROFILES = 16, MAX_GPU_INSTANCES = 16, MAX_COMPUTE_INSTANCES = 8 };

// Marks a mode that the product does not have.
enum { UNSUPPORTED = -1 };

typedef struct nvmlDevice_st Device;
typedef struct nvmlGpuInstance_st GpuInstance;
typedef struct nvmlComputeInstance_st ComputeInstance;
typedef struct Gpu Gpu;

// A device handle names a whole GPU, or a MIG device if `instance` is set.
struct nvmlDevice_st {
    Gpu *gpu;
    ComputeInstance *instance;
};

typedef struct {
    unsigned kind; // NVML_GPU_INSTANCE_PROFILE_*
    unsigned id, slices, max_count, memory_mib, size;
    unsigned starts; // a bit for each allowed start
    char name[32];
} Profile;

// Instances are stored at the index of their id.
struct nvmlComputeInstance_st {
    GpuInstance *parent; // NULL: the id is free
    Device device;
    unsigned id, slices, start, busy;
    char uuid[64];
};

struct nvmlGpuInstance_st {
    Gpu *gpu; // NULL: the id is free
    const Profile *profile;
    unsigned id, start;
    ComputeInstance instances[MAX_COMPUTE_INSTANCES];
};

struct Gpu {
    Device device;
    char uuid[64], name[64];
    unsigned domain, bus, architecture;
    unsigned memory_mib; // 0: unified memory
    unsigned power_mw, min_power_mw, max_power_mw; // 0: no power management
    int mig, mig_pending, ecc, ecc_pending;
    unsigned persistence, compute_mode, fabric_state;
    unsigned volatile_errors, aggregate_errors, remap_pending, remap_failed, slowdown, lanes;
    nvmlReturn_t handle_error, query_error; // of a lost GPU
    nvmlReturn_t mig_mode_error, reset_error; // while a client keeps the GPU open
    unsigned pid; // of its one compute process, or 0
    char process_name[64];
    unsigned long long process_mib;
    char nvlinks[32]; // a digit for each link: 1 if it is active
    unsigned profile_count;
    Profile profiles[MAX_PROFILES];
    GpuInstance instances[MAX_GPU_INSTANCES];
};

extern Gpu gpus[MAX_GPUS];
extern unsigned gpu_count;
extern char driver_version[32];

// The error that a test injected into a function, or NVML_SUCCESS.
nvmlReturn_t injected_error(const char *function);

const Profile *profile_by_id(const Gpu *gpu, unsigned id);
GpuInstance *add_gpu_instance(Gpu *gpu, unsigned id, const Profile *profile, unsigned start);
ComputeInstance *add_compute_instance(GpuInstance *parent, unsigned id, unsigned slices, unsigned start);
void compute_profile_name(const GpuInstance *parent, unsigned slices, char *name);
void reset_gpu(Gpu *gpu);

#define REQUIRE(condition, error) \
    do { \
        if (!(condition)) \
            return (error); \
    } while (0)

// Starts a function that a test can make fail.
#define MAY_FAIL() REQUIRE(!injected_error(__func__), injected_error(__func__))

// Starts a function that also fails on a lost GPU.
#define NEEDS_GPU(gpu) \
    MAY_FAIL(); \
    REQUIRE(!(gpu)->query_error, (gpu)->query_error)
