// Copyright (c) 2026 bettercompute
// GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
// SPDX-License-Identifier: GPL-3.0-or-later

// A libcuda with one device, compiled against NVIDIA's cuda.h. It aborts if it is called wrongly.
// It runs no PTX: a few lines of C stand for each kernel.
//
// CUDA_MOCK is "<function> <action>". The action is an error number, "hang", "crash" or "corrupt". The name of a kernel
// takes "corrupt" too, and "attribute" the number of one that is set.

#include <cuda.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#undef cuEventElapsedTime // its _v2 needs driver 570

#define REQUIRE(condition) \
    do { \
        if (!(condition)) { \
            fprintf(stderr, "%s: %s is false\n", __func__, #condition); \
            abort(); \
        } \
    } while (0)

#define MAY_FAIL() \
    do { \
        CUresult error = injected(__func__); \
        if (error) \
            return error; \
    } while (0)

// Not 0, and wider than 32 bits, so that a guessed or truncated value is noticed.
static const CUdevice DEVICE = 7;
static const CUcontext CONTEXT = (CUcontext)0x7f1200000010;
static const CUdeviceptr ADDRESS = 0x7f3400000000;

static const size_t FREE = (size_t)8 << 30;
enum { SMS = 16, MAX_CHUNKS = 64 };

static bool initialized, retained, current, written, corrupts;
static char *memory; // of the first allocation. The others have none.
static size_t size, taken, chunks, live;
static struct {
    size_t size;
    unsigned long long mask;
} chunk[MAX_CHUNKS];
static float now;

static CUresult injected(const char *function) {
    char name[64], action[16];
    const char *mock = getenv("CUDA_MOCK");
    if (!mock || sscanf(mock, "%63s %15s", name, action) != 2 || strcmp(name, function))
        return CUDA_SUCCESS;
    if (!strcmp(action, "crash"))
        raise(SIGSEGV);
    if (!strcmp(action, "hang")) {
        signal(SIGTERM, SIG_IGN);
        sleep(600);
    }
    corrupts = !strcmp(action, "corrupt");
    return atoi(action);
}

CUresult cuGetErrorName(CUresult error, const char **name) {
    switch (error) {
#include "error_names.h" // a case for each error of cuda.h
    default: *name = NULL; return CUDA_ERROR_INVALID_VALUE;
    }
}

CUresult cuInit(unsigned flags) {
    const char *visible = getenv("CUDA_VISIBLE_DEVICES");
    REQUIRE(flags == 0);
    REQUIRE(!getenv("TEST_SECRET"));
    REQUIRE(visible && !strchr(visible, ',') && (!strncmp(visible, "GPU-", 4) || !strncmp(visible, "MIG-", 4)));
    printf("a library may print an unfinished line");
    fflush(stdout);
    MAY_FAIL();
    initialized = true;
    return CUDA_SUCCESS;
}

CUresult cuDeviceGetCount(int *count) {
    REQUIRE(initialized);
    MAY_FAIL();
    *count = 1;
    return CUDA_SUCCESS;
}

CUresult cuDeviceGet(CUdevice *device, int ordinal) {
    REQUIRE(initialized && ordinal == 0);
    MAY_FAIL();
    *device = DEVICE;
    return CUDA_SUCCESS;
}

CUresult cuDevicePrimaryCtxRetain(CUcontext *context, CUdevice device) {
    REQUIRE(device == DEVICE);
    MAY_FAIL();
    retained = true;
    *context = CONTEXT;
    return CUDA_SUCCESS;
}

CUresult cuCtxSetCurrent(CUcontext context) {
    REQUIRE(retained && context == CONTEXT);
    MAY_FAIL();
    current = true;
    return CUDA_SUCCESS;
}

CUresult cuDeviceGetAttribute(int *value, CUdevice_attribute attribute, CUdevice device) {
    REQUIRE(device == DEVICE);
    MAY_FAIL();
    switch (attribute) {
    case CU_DEVICE_ATTRIBUTE_MULTIPROCESSOR_COUNT: *value = SMS; break;
    case CU_DEVICE_ATTRIBUTE_COMPUTE_CAPABILITY_MAJOR: *value = 9; break;
    case CU_DEVICE_ATTRIBUTE_KERNEL_EXEC_TIMEOUT:
    case CU_DEVICE_ATTRIBUTE_INTEGRATED: *value = injected("attribute") == (CUresult)attribute; break;
    default: REQUIRE(false);
    }
    return CUDA_SUCCESS;
}

CUresult cuMemGetInfo(size_t *free, size_t *total) {
    REQUIRE(current);
    MAY_FAIL();
    *total = FREE;
    *free = FREE - taken;
    return CUDA_SUCCESS;
}

CUresult cuMemAlloc(CUdeviceptr *address, size_t bytes) {
    REQUIRE(current && bytes > 0 && chunks < MAX_CHUNKS && taken + bytes <= FREE);
    MAY_FAIL();
    if (!chunks)
        memory = malloc(size = bytes);
    chunk[chunks].size = bytes;
    *address = ADDRESS + FREE * chunks++;
    taken += bytes;
    live++;
    return CUDA_SUCCESS;
}

CUresult cuMemcpyHtoD(CUdeviceptr address, const void *source, size_t bytes) {
    REQUIRE(memory && address == ADDRESS && bytes <= size);
    MAY_FAIL();
    memcpy(memory, source, bytes);
    written = true;
    return CUDA_SUCCESS;
}

CUresult cuMemcpyDtoH(void *target, CUdeviceptr address, size_t bytes) {
    REQUIRE(memory && written && address == ADDRESS && bytes <= size);
    MAY_FAIL();
    memory[size - 1] ^= corrupts;
    memcpy(target, memory, bytes);
    return CUDA_SUCCESS;
}

CUresult cuModuleLoadData(CUmodule *module, const void *text) {
    REQUIRE(current && !strncmp(text, ".version", 8));
    MAY_FAIL();
    *module = (CUmodule)strdup(text);
    return CUDA_SUCCESS;
}

CUresult cuModuleGetFunction(CUfunction *function, CUmodule module, const char *name) {
    char entry[64];
    snprintf(entry, sizeof entry, ".entry %s(", name);
    REQUIRE(strstr((char *)module, entry));
    MAY_FAIL();
    *function = (CUfunction)strdup(name);
    return CUDA_SUCCESS;
}

CUresult cuLaunchKernel(CUfunction function, unsigned blocks, unsigned y, unsigned z, unsigned threads, unsigned height,
                        unsigned depth, unsigned shared, CUstream stream, void **arguments, void **extra) {
    const char *name = (char *)function;
    unsigned long long **argument = (unsigned long long **)arguments;
    REQUIRE(blocks >= SMS && threads && y * z * height * depth == 1 && !shared && !stream && !extra);
    MAY_FAIL();
    injected(name);
    bool is_wrong = corrupts;
    corrupts = false;
    now += 1;
    if (!strcmp(name, "scalar") || !strcmp(name, "tensor")) {
        REQUIRE(*argument[0] == ADDRESS);
        for (unsigned block = 0, *slot = (unsigned *)memory; block < blocks; block++, slot += 2) {
            slot[0] = block % SMS;
            slot[1] += 1000 + (is_wrong && slot[0] == 5);
        }
        return CUDA_SUCCESS;
    }
    size_t at = (*argument[0] - ADDRESS) / FREE;
    REQUIRE(at > 0 && at < chunks && *argument[1] == chunk[at].size);
    if (!strcmp(name, "fill")) {
        chunk[at].mask = *argument[2];
        return CUDA_SUCCESS;
    }
    REQUIRE(*argument[2] == chunk[at].mask && *argument[3] == ADDRESS);
    *(unsigned long long *)memory += is_wrong && at == 1;
    return CUDA_SUCCESS;
}

CUresult cuEventCreate(CUevent *event, unsigned flags) {
    REQUIRE(current && !flags);
    MAY_FAIL();
    *event = calloc(1, sizeof now);
    return CUDA_SUCCESS;
}

CUresult cuEventRecord(CUevent event, CUstream stream) {
    REQUIRE(!stream);
    MAY_FAIL();
    *(float *)event = now;
    return CUDA_SUCCESS;
}

CUresult cuEventSynchronize(CUevent event) {
    REQUIRE(*(float *)event == now);
    MAY_FAIL();
    return CUDA_SUCCESS;
}

CUresult cuEventElapsedTime(float *milliseconds, CUevent start, CUevent end) {
    MAY_FAIL();
    *milliseconds = *(float *)end - *(float *)start;
    return CUDA_SUCCESS;
}

CUresult cuMemFree(CUdeviceptr address) {
    REQUIRE(live && (address - ADDRESS) % FREE == 0 && (address - ADDRESS) / FREE < chunks);
    MAY_FAIL();
    live--;
    return CUDA_SUCCESS;
}

CUresult cuDevicePrimaryCtxRelease(CUdevice device) {
    REQUIRE(retained && !live && device == DEVICE);
    MAY_FAIL();
    retained = current = false;
    return CUDA_SUCCESS;
}
