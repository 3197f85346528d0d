package runspec

import (
	"strings"

	"github.com/moby/moby/api/types/container"
)

// nvidiaRuntime is runc with NVIDIA's GPUs. Here they come from the node's CDI file.
const nvidiaRuntime = "nvidia"

// DeviceRequests returns those of a container. If it has none, the runtime nvidia asks for the GPUs that its variable
// NVIDIA_VISIBLE_DEVICES names.
func DeviceRequests(h *container.HostConfig, env []string) []container.DeviceRequest {
	if h.Runtime != nvidiaRuntime || len(h.DeviceRequests) > 0 {
		return h.DeviceRequests
	}
	var visible string
	for _, e := range env {
		if value, ok := strings.CutPrefix(e, "NVIDIA_VISIBLE_DEVICES="); ok {
			visible = value
		}
	}
	switch visible {
	case "", "void", "none":
		return nil
	case "all":
		return []container.DeviceRequest{{Driver: nvidiaRuntime, Count: -1}}
	}
	return []container.DeviceRequest{{Driver: nvidiaRuntime, DeviceIDs: strings.Split(visible, ",")}}
}
