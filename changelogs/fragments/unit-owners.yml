# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
minor_changes:
  - Every unit's module takes ``exclusive=false``, which keeps a section from removing the unit. With it, several
    ``kernel_arguments`` tasks keep their arguments.
  - bcd_converge - the new variable ``bcd_converge_keep_units`` keeps the units that the section lacks.
  - bcd_converge, host_section - every removed unit is printed as a warning.
bugfixes:
  - A section no longer resets a worker, or disturbs other workloads, to remove a unit that a module's task applied. The
    removal waits until ``bcd_converge_known`` names the unit. Earlier releases did not record who applied a unit, so
    this also covers their units until a section has listed them once.
  - host_section - a unit that ``keep_units`` keeps is no longer reported as a waiting removal, which kept the section
    from converging.
