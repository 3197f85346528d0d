package labelspec

import (
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/store/devicespec"
)

// A service's spec has no fields for docker run --device and --gpus, so the labels [Devices] and [GPUs] carry them. This
// file parses both into a HostConfig. CDI is the Container Device Interface, in which devices have names such as
// nvidia.com/gpu=0.

// DeviceRequests returns the CDI devices that a container's labels ask for. Wrong labels ask for none.
func DeviceRequests(labels map[string]string) []container.DeviceRequest {
	if labels[Devices] == "" && labels[GPUs] == "" {
		return nil
	}
	var h container.HostConfig
	if Apply(map[string]string{Devices: labels[Devices], GPUs: labels[GPUs]}, &container.Config{}, &h) != nil {
		return nil
	}
	return h.DeviceRequests
}

// addDevices adds the value of the label [Devices] to h. Each item is a device's path or a CDI name.
func addDevices(value string, h *container.HostConfig) error {
	items, err := List(value)
	if err != nil {
		return err
	}
	for _, item := range items {
		if devicespec.IsName(item) {
			h.DeviceRequests = append(slices.Clip(h.DeviceRequests), devicespec.Named(item))
			continue
		}
		d, err := device(item)
		if err != nil {
			return err
		}
		h.Devices = append(slices.Clip(h.Devices), d)
	}
	return nil
}

// addGPUs adds the value of the label [GPUs] to h. That is one request, or a JSON array of them. Unlike other lists it
// is not split at commas, because a request has commas of its own.
func addGPUs(value string, h *container.HostConfig) (err error) {
	items := []string{value}
	if isArray(value) {
		if items, err = List(value); err != nil {
			return err
		}
	}
	for _, item := range items {
		r, err := gpus(item)
		if err != nil {
			return err
		}
		if !devicespec.IsEmpty(r) {
			h.DeviceRequests = append(slices.Clip(h.DeviceRequests), r)
		}
	}
	return nil
}

// gpus parses the value of docker run --gpus. The quotes that docker needs around a list may be left out.
func gpus(item string) (r container.DeviceRequest, err error) {
	const want = "all, a count, or device=ID[,ID], and optionally driver=NAME and capabilities=NAME[,NAME]"
	// A field without a key continues the list of the last key, as in device=0,1. At the start it is a count.
	fields := map[string][]string{}
	lastKey := "count"
	for field := range strings.SplitSeq(strings.ReplaceAll(item, `"`, ""), ",") {
		field = strings.TrimSpace(field)
		if key, value, found := strings.Cut(field, "="); found && !devicespec.IsName(field) {
			lastKey, field = key, value
		}
		fields[lastKey] = append(fields[lastKey], field)
	}
	for key, values := range fields {
		switch {
		case key == "device":
			r.DeviceIDs = values
		case key == "capabilities":
			r.Capabilities = [][]string{values}
		case key == "driver" && len(values) == 1:
			r.Driver = values[0]
		case key == "count" && slices.Equal(values, []string{"all"}):
			r.Count = -1
		case key == "count" && len(values) == 1:
			if r.Count, err = strconv.Atoi(values[0]); err != nil {
				return r, wrong(item, want)
			}
		default:
			return r, wrong(item, want)
		}
	}
	if fields["count"] == nil && r.DeviceIDs == nil {
		r.Count = 1
	}
	return r, devicespec.Check(r)
}
