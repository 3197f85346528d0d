package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-units"
)

// The values whose types docker's schema is strict about, as patterns below a service.
const (
	integers = `healthcheck.retries deploy.replicas deploy.update_config.parallelism deploy.rollback_config.parallelism
		deploy.restart_policy.max_attempts deploy.placement.max_replicas_per_node deploy.resources.limits.pids
		ports.*.target ulimits.* ulimits.*.hard ulimits.*.soft oom_score_adj scale pids_limit cpu_quota cpu_period`
	booleans = `healthcheck.disable privileged read_only stdin_open tty init volumes.*.read_only volumes.*.volume.nocopy
		depends_on.*.required depends_on.*.restart build.no_cache build.pull`
	texts = `user hostname deploy.resources.*.cpus deploy.resources.*.memory secrets.*.uid secrets.*.gid configs.*.uid
		configs.*.gid environment.* labels.* deploy.labels.* sysctls.* logging.options.*`
)

// inServices returns patterns that start at a service as patterns that start at the top.
func inServices(patterns string) string {
	return "services.*." + strings.Join(strings.Fields(patterns), " services.*.")
}

// cast converts strings to the numbers and booleans that Docker's schema requires. Any value that comes from a variable
// is a string.
func cast(r *report, tree map[string]any, isProject bool) {
	decimal := func(s string) (any, error) { return strconv.Atoi(s) }
	castEach(r, tree, inServices(integers), "a whole number", decimal)
	castEach(r, tree, inServices("deploy.update_config.max_failure_ratio deploy.rollback_config.max_failure_ratio"), "a number", func(s string) (any, error) { return strconv.ParseFloat(s, 64) })
	castEach(r, tree, inServices(booleans)+" networks.*.internal networks.*.attachable networks.*.external volumes.*.external secrets.*.external configs.*.external",
		"true or false", parseBool)
	if !isProject {
		castEach(r, tree, inServices("secrets.*.mode configs.*.mode ports.*.published"), "a whole number", decimal)
		return
	}
	castEach(r, tree, inServices("secrets.*.mode configs.*.mode"), "a mode such as 0440", func(s string) (any, error) {
		mode, err := strconv.ParseInt(strings.TrimPrefix(s, "0o"), 8, 32)
		return int(mode), err
	})
	castSizes(r, tree)
}

// castSizes reads the sizes that Docker takes only in bytes.
func castSizes(r *report, tree map[string]any) {
	castEach(r, tree, inServices("volumes.*.tmpfs.size"), "a size such as 64m", func(s string) (any, error) {
		size, err := units.RAMInBytes(s)
		return int(size), err
	})
}

func castEach(r *report, tree map[string]any, patterns, want string, parse func(string) (any, error)) {
	visit(tree, patterns, func(parent map[string]any, at keyPath) {
		if s, ok := parent[at.key()].(string); ok {
			v, err := parse(s)
			parent[at.key()] = v
			if err != nil {
				r.fail(at, "%.100q is not %s", s, want)
			}
		}
	})
}

func parseBool(s string) (any, error) {
	switch strings.ToLower(s) {
	case "y", "yes", "true", "on":
		return true, nil
	case "n", "no", "false", "off":
		return false, nil
	}
	return false, strconv.ErrSyntax
}

// normalize rewrites the forms that only the specification allows. In a stack file it leaves those that
// Docker accepts too, and would print in another way.
func normalize(tree map[string]any, isProject bool) {
	delete(tree, "name")
	delete(tree, "version")
	maps.DeleteFunc(tree, func(key string, v any) bool { return v == nil || strings.HasPrefix(key, "x-") })
	visit(tree, "networks.*.ipam.* "+inServices(`* deploy.* deploy.resources.* deploy.resources.*.* deploy.placement.* deploy.restart_policy.*
		deploy.update_config.* deploy.rollback_config.* healthcheck.* logging.* ports.*.* volumes.*.* networks.*.*`), func(parent map[string]any, at keyPath) {
		if parent[at.key()] == nil || strings.HasPrefix(at.key(), "x-") && at.key() != relativeMark {
			delete(parent, at.key())
		}
	})
	visit(tree, inServices(texts)+" networks.*.labels.* networks.*.driver_opts.* volumes.*.labels.* volumes.*.driver_opts.*", func(parent map[string]any, at keyPath) {
		if s, ok := scalar(parent[at.key()]); ok && isProject {
			parent[at.key()] = s
		} else if ok {
			parent[at.key()] = fmt.Sprint(parent[at.key()])
		}
	})
	visit(tree, inServices("devices.*.source"), func(device map[string]any, _ keyPath) {
		device["target"] = cmp.Or(text(device["target"]), text(device["source"]))
	})
	visit(tree, inServices("extra_hosts"), func(service map[string]any, _ keyPath) {
		hosts := slices.Collect(maps.Values(section(service["extra_hosts"])))
		hasList := slices.ContainsFunc(hosts, func(addresses any) bool { return longest(addresses) > 0 })
		if isProject || hasList {
			service["extra_hosts"] = hostList(service["extra_hosts"])
		}
	})
}

// hostList returns extra hosts as a list. In a mapping, a host may have several addresses.
func hostList(v any) any {
	if section(v) == nil {
		return v
	}
	list := []any{}
	for _, host := range sortedKeys(section(v)) {
		for _, address := range items(section(v)[host]) {
			list = append(list, host+"="+text(address))
		}
	}
	return list
}

// normalizeEmptyCommand handles an empty entrypoint or command, which in Compose clears that of the image. In a service
// spec an empty value means "use the image's", so an empty entrypoint becomes [""], and an empty command without an
// entrypoint cannot be expressed.
func normalizeEmptyCommand(r *report, service map[string]any, at keyPath) {
	switch v := service[at.key()]; {
	case v != "" && len(items(v)) > 0:
	case at.key() == "entrypoint":
		service["entrypoint"] = []any{""}
	case service["entrypoint"] == nil:
		r.warnIgnored(at, "a service without a command or an entrypoint runs the image's command")
	}
}
