# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kernels of the CUDA test, as PTX, which the driver compiles for its GPU.

An edit must run on a real GPU before it ships: CONTRIBUTING.md says how, and a test fails until it has.
"""

from __future__ import annotations

HEADER = ".version {}\n.target {}\n.address_size 64\n"
CHAINS = range(8)  # independent sums, which keep a multiprocessor's pipelines full


def _each_word(action: str) -> str:
    """Return a loop over 16-byte words. Each has values that follow from its address, so a bad address line shows."""
    return f"""
  .reg .pred %p;
  .reg .b32 %first, %width, %thread, %threads;
  .reg .b64 %at, %end, %stride, %mask, %low, %high, %x, %y, %count;
  ld.param.u64 %at, [start];
  ld.param.u64 %end, [size];
  ld.param.u64 %mask, [mask];
  add.u64 %end, %end, %at;
  mov.u32 %first, %ctaid.x;
  mov.u32 %width, %ntid.x;
  mov.u32 %thread, %tid.x;
  mov.u32 %threads, %nctaid.x;
  mad.lo.u32 %first, %first, %width, %thread;
  mad.wide.u32 %at, %first, 16, %at;
  mul.lo.u32 %threads, %threads, %width;
  mul.wide.u32 %stride, %threads, 16;
word:
  setp.ge.u64 %p, %at, %end;
  @%p ret;
  mul.lo.u64 %low, %at, 0x9E3779B97F4A7C15;
  shr.u64 %high, %low, 29;
  xor.b64 %low, %low, %high;
  mul.lo.u64 %high, %low, 0xBF58476D1CE4E5B9;
  xor.b64 %low, %low, %mask;
  xor.b64 %high, %high, %mask;
  {action}
  add.u64 %at, %at, %stride;
  bra word;
"""


def _rounds(name: str, registers: int, prepare: str, one_round: str) -> str:
    """Return a kernel in which every block computes the same, and stores its multiprocessor's number and a checksum."""
    checksum = " ".join(f"mov.b32 %bits, %f{at}; add.u32 %sum, %sum, %bits;" for at in range(registers))
    return f"""
.visible .entry {name}(.param .u64 results, .param .u32 rounds) {{
  .reg .pred %p;
  .reg .b32 %left, %thread, %block, %sm, %sum, %bits;
  .reg .b64 %slot;
  .reg .f32 %f<{registers}>;
  ld.param.u64 %slot, [results];
  ld.param.u32 %left, [rounds];
  mov.u32 %thread, %tid.x;
  mov.u32 %block, %ctaid.x;
  mov.u32 %sm, %smid;
  mad.wide.u32 %slot, %block, 8, %slot;
  st.global.u32 [%slot], %sm;
  {prepare}
round:
  {one_round}
  sub.u32 %left, %left, 1;
  setp.ne.u32 %p, %left, 0;
  @%p bra round;
  mov.u32 %sum, 0;
  {checksum}
  red.global.add.u32 [%slot+4], %sum;
}}
"""


COUNT_WRONG_WORD = """
  ld.global.v2.u64 {%x, %y}, [%at];
  xor.b64 %x, %x, %low;
  xor.b64 %y, %y, %high;
  or.b64 %x, %x, %y;
  setp.ne.u64 %p, %x, 0;
  @%p ld.param.u64 %count, [results];
  @%p red.global.add.u64 [%count], 1;
"""
MEMORY = f"""
.visible .entry fill(.param .u64 start, .param .u64 size, .param .u64 mask) {{
  {_each_word("st.global.v2.u64 [%at], {%low, %high};")}
}}
.visible .entry check(.param .u64 start, .param .u64 size, .param .u64 mask, .param .u64 results) {{
  {_each_word(COUNT_WRONG_WORD)}
}}
"""
# x * x - 1.9 is bounded and chaotic, so one wrong bit changes all that follows.
SCALAR = _rounds(
    "scalar",
    len(CHAINS),
    ".reg .f32 %seed; cvt.rn.f32.u32 %seed, %thread; mul.rn.f32 %seed, %seed, 0f3A800000; "
    + " ".join(f"add.rn.f32 %f{chain}, %seed, {(chain + 1) / 16};" for chain in CHAINS),
    " ".join(f"fma.rn.f32 %f{chain}, %f{chain}, %f{chain}, 0fBFF33333;" for _repeat in range(16) for chain in CHAINS),
)
# Matrix products of pseudo-random halves, each with a magnitude from 0.5 to 1, summed in single precision.
TILES = ["{" + ", ".join(f"%f{4 * chain + at}" for at in range(4)) + "}" for chain in CHAINS]
TENSOR = _rounds(
    "tensor",
    4 * len(CHAINS),
    ".reg .b32 %random, %h<6>; mad.lo.u32 %random, %thread, 2654435761, 1; "
    + " ".join(f"mov.f32 %f{at}, {at // 4}.0;" for at in range(4 * len(CHAINS))),
    " ".join(
        f"mad.lo.u32 %random, %random, 1664525, 1013904223; lop3.b32 %h{at}, %random, 0x83FF83FF, 0x38003800, 0xEA;"
        for at in range(6)
    )
    + " ".join(
        f"mma.sync.aligned.m16n8k16.row.col.f32.f16.f16.f32 {tile}, {{%h0, %h1, %h2, %h3}}, {{%h4, %h5}}, {tile};"
        for tile in TILES
    ),
)

FROM_MAXWELL = HEADER.format("6.0", "sm_50") + MEMORY + SCALAR
FROM_AMPERE = HEADER.format("7.0", "sm_80") + TENSOR
