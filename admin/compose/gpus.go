package compose

import (
	"cmp"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/store/labelspec"
)

// Compose has two ways to request GPUs: the key gpus, and deploy.resources.reservations.devices. A stack file has
// neither. This file converts both into the syntax of docker run --gpus, which Skep's nodes read from a label.

// takeGPUs replaces both keys of each service with a single key gpus, which has the value for the label
// [labelspec.GPUs]. The two are treated alike: despite the word "reservations", Compose does not reserve a device
// for one container either.
func takeGPUs(r *report, tree map[string]any) {
	requests := map[string][]string{}
	visit(tree, inServices("gpus deploy.resources.reservations.devices"), func(parent map[string]any, at keyPath) {
		for _, item := range items(parent[at.key()]) {
			request := gpuRequest(r, item, at)
			// Apply only serves to validate the request here.
			if err := labelspec.Apply(map[string]string{labelspec.GPUs: request}, &container.Config{}, &container.HostConfig{}); err != nil {
				r.reject(at, err.Error())
				continue
			}
			service := at[1] // the path is services.NAME...
			requests[service] = append(requests[service], request)
		}
		delete(parent, at.key())
	})
	visit(tree, inServices("runtime"), func(service map[string]any, at keyPath) {
		switch runtime := text(service["runtime"]); {
		case runtime == "nvidia" && requests[at[1]] == nil:
			if request := visibleGPUs(r, service, at); request != "" {
				requests[at[1]] = []string{request}
			}
		case runtime != "nvidia" && runtime != "runc":
			r.reject(at, "the only runtime is runc, also under the name nvidia for GPUs")
		}
		delete(service, "runtime")
	})
	for name, list := range requests {
		value := list[0]
		if len(list) > 1 {
			value = array(list)
		}
		section(section(tree["services"])[name])["gpus"] = value
	}
}

// visibleGPUs returns the request that runtime: nvidia stands for, or "". Images for GPUs set the variable to all.
func visibleGPUs(r *report, service map[string]any, at keyPath) string {
	env, _ := pairs(service["environment"])
	switch visible := r.scalarText(env["NVIDIA_VISIBLE_DEVICES"], at); visible {
	case "void", "none":
		return ""
	case "", "all":
		return "driver=nvidia,count=all"
	default:
		return "driver=nvidia,device=" + visible
	}
}

// gpuRequest returns one request in the syntax of docker run --gpus. item is either a word, such as "all", or a
// mapping.
func gpuRequest(r *report, item any, at keyPath) string {
	long := section(item)
	if long == nil {
		return r.scalarText(item, at)
	}
	if key := unknownKey(long, "driver count device_ids capabilities options"); key != "" {
		r.reject(at, "the key "+key+" is unknown: expected driver, count, device_ids or capabilities")
	}
	if options, _ := pairs(long["options"]); len(options) > 0 {
		r.reject(at, "a device request does not support options: devices are configured by the node's CDI file")
	}
	var fields []string
	add := func(name string, value any) {
		var words []string
		for _, word := range items(value) {
			words = append(words, r.scalarText(word, at))
		}
		if len(words) > 0 {
			fields = append(fields, name+"="+strings.Join(words, ","))
		}
	}
	add("driver", long["driver"])
	if len(items(long["device_ids"])) == 0 {
		add("count", cmp.Or(r.scalarText(long["count"], at), "all")) // Compose's default, while that of --gpus is 1
	} else {
		add("count", long["count"])
	}
	add("device", long["device_ids"])
	add("capabilities", long["capabilities"])
	return strings.Join(fields, ",")
}
