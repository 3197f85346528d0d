package compose

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/container"

	"skep/store/devicespec"
	"skep/store/labelspec"
)

// A service spec has no fields for Compose keys such as privileged, devices or shm_size, so "docker stack deploy" drops
// them. This file translates each into a label, such as skep.privileged, which Skep's nodes apply.

// containerLabel returns the container label for a key of a service, or "".
func containerLabel(key string) string {
	switch key {
	case "privileged", "devices", "gpus", "device_cgroup_rules", "shm_size", "security_opt", "tmpfs", "pid", "uts", "ipc",
		"cgroup_parent", "group_add", "domainname", "cpu_shares", "cpuset", "post_start", "pre_stop":
		return labelspec.Prefix + strings.ReplaceAll(key, "_", "-")
	case "cgroup", "cgroupns_mode":
		return labelspec.Cgroupns
	}
	return ""
}

// labeler sets the labels that replace Compose keys.
type labeler struct {
	*report
	// disk and dir are for seccomp profiles.
	disk *disk
	dir  string
}

// label sets a label for the key at a path, unless the value is empty.
func (r *labeler) label(labels *types.Labels, name, value string, at keyPath) {
	if value == "" {
		return
	}
	switch own, set := (*labels)[name]; {
	case set && own != value:
		r.warnIgnored(at, "the label "+name+" is also set, and takes precedence")
	default:
		setLabel(labels, name, value)
	}
}

// labelKeys sets the labels of a service's container.
func (r *labeler) labelKeys(s *types.ServiceConfig, keys serviceKeys) {
	r.checkOwnLabels(s, keys.at)
	for _, key := range sortedKeys(keys.values) {
		if containerLabel(key) != "" {
			r.labelContainer(s, keys.values[key], keys.at.to(key))
		}
	}
}

// checkOwnLabels applies the same checks to the Skep labels that a file sets directly.
func (r *labeler) checkOwnLabels(s *types.ServiceConfig, at keyPath) {
	for _, name := range labelspec.ContainerLabels() {
		r.label(&s.Labels, name, s.Labels[name], at.to("labels", name))
	}
	for _, name := range []string{labelspec.PublishAddress, labelspec.After, labelspec.PreDeploy} {
		r.label(&s.Deploy.Labels, name, s.Deploy.Labels[name], at.to("deploy", "labels", name))
	}
}

// joined returns a list as the value of a label.
func joined(list []string) string {
	plain := strings.Join(list, ",")
	if !strings.HasPrefix(plain, "[") && !slices.ContainsFunc(list, func(s string) bool { return strings.Contains(s, ",") }) {
		return plain
	}
	return array(list)
}

func array(list []string) string {
	data, _ := json.Marshal(list) // texts cannot fail
	return string(data)
}

// labelValue returns the value of the label for a key, or "" if none is needed.
func (r *labeler) labelValue(v any, at keyPath) string {
	switch at.key() {
	case "devices", "device_cgroup_rules", "security_opt", "tmpfs", "group_add":
		var list []string
		for _, item := range items(v) {
			list = append(list, r.labelItem(item, at))
		}
		return joined(list)
	case "post_start", "pre_stop":
		return hooksLabel(r.report, v, at)
	}
	value := r.scalarText(v, at)
	switch {
	case at.key() == "privileged" && value == "false":
		return ""
	case strings.HasPrefix(value, "service:"), strings.HasPrefix(value, "container:"):
		r.rejectInProject(at, "tasks cannot share namespaces, because they may run on different nodes")
		return ""
	}
	return value
}

// labelContainer sets the label for a key, unless a node would refuse its value.
func (r *labeler) labelContainer(s *types.ServiceConfig, v any, at keyPath) {
	name, value := containerLabel(at.key()), r.labelValue(v, at)
	if err := labelspec.Apply(map[string]string{name: value}, &container.Config{}, &container.HostConfig{}); err != nil {
		r.rejectInProject(at, err.Error())
		return
	}
	r.label(&s.Labels, name, value, at)
}

func (r *labeler) labelItem(item any, at keyPath) string {
	if long := section(item); long != nil && at.key() == "devices" {
		source := r.scalarText(long["source"], at)
		if devicespec.IsName(source) && cmp.Or(text(long["target"]), source) == source && cmp.Or(text(long["permissions"]), "rwm") == "rwm" {
			return source
		}
		return source + ":" + cmp.Or(text(long["target"]), source) + ":" + cmp.Or(text(long["permissions"]), "rwm")
	}
	value := r.scalarText(item, at)
	if at.key() == "security_opt" && (strings.HasPrefix(value, "seccomp=") || strings.HasPrefix(value, "seccomp:")) {
		return "seccomp=" + r.seccompProfile(value[len("seccomp="):], at)
	}
	return value
}

// seccompProfile returns the profile in a file, as docker run sends it.
func (r *labeler) seccompProfile(name string, at keyPath) string {
	if name == "unconfined" || name == "builtin" || name == "default" {
		return name
	}
	var profile bytes.Buffer
	data, err := r.disk.file(scope{dir: r.dir}.resolve(name), false)
	if err = cmp.Or(err, json.Compact(&profile, data)); err != nil {
		r.rejectInProject(at, fmt.Sprintf("the seccomp profile %s cannot be read: %v", name, err))
		return "builtin"
	}
	return profile.String()
}
