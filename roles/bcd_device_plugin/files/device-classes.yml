# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# The classes of the DRA driver's devices. An administrator applies this file once for each cluster.
---
apiVersion: v1
kind: List
items:
  - apiVersion: resource.k8s.io/v1
    kind: DeviceClass
    metadata:
      name: gpu.bcd.dev
    spec:
      selectors:
        - cel:
            expression: device.driver == "gpu.bcd.dev" && device.attributes["gpu.bcd.dev"].type == "gpu"
  - apiVersion: resource.k8s.io/v1
    kind: DeviceClass
    metadata:
      name: mig.bcd.dev
    spec:
      selectors:
        - cel:
            expression: device.driver == "gpu.bcd.dev" && device.attributes["gpu.bcd.dev"].type == "mig"
  - apiVersion: resource.k8s.io/v1
    kind: DeviceClass
    metadata:
      name: gpu-slot.bcd.dev
    spec:
      selectors:
        - cel:
            expression: device.driver == "gpu.bcd.dev" && device.attributes["gpu.bcd.dev"].type == "slot"
