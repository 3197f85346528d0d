package compose

import (
	"slices"
	"strings"
)

// Docker's loader rejects or drops many keys of the Compose Specification. This file takes them out of a parsed file
// before the loader sees it. Those that Skep can translate are kept for [reader.translate], and the others are
// reported.

// translated lists the keys of a service that Docker's converter does not use, and [reader.translate] does.
const translated = `build expose container_name links depends_on network_mode restart platform pull_policy scale
	mem_limit mem_reservation cpus cpu_quota cpu_period pids_limit`

// unsupportedKey describes Compose keys that a stack does not support. patterns is as in [visit], and why is the
// explanation for the user.
type unsupportedKey struct {
	patterns, why string
	// needed is set if a stack is unlikely to work as intended without the key, which is then an error.
	needed bool
	// dockerDrops is set if docker stack deploy accepts a needed key, so that running stacks may have it.
	dockerDrops bool
	// harmless is a value that asks for what a service gets anyway.
	harmless string
}

func unsupportedKeys() []unsupportedKey {
	return []unsupportedKey{
		{patterns: inServices("volumes_from volume_driver"), why: "define a top-level volume, and mount it in each service", needed: true},
		{patterns: inServices("pre_start"), why: "use the entrypoint, or the label skep.pre-deploy", needed: true},
		{patterns: "models " + inServices("models provider"), why: "it needs a Docker Compose plugin", needed: true},
		{patterns: "jobs", why: "use a service with deploy.mode: replicated-job", needed: true},
		{patterns: inServices("use_api_socket"), why: "bind-mount the node's API socket instead", needed: true, harmless: "false"},
		{patterns: inServices("umask"), why: "set it in the entrypoint", needed: true},
		{patterns: inServices("userns_mode"), why: "containers have no user namespace", needed: true, dockerDrops: true, harmless: "host"},
		{patterns: "networks.*.enable_ipv4", why: "overlay networks always have IPv4", harmless: "true"},
		{patterns: "networks.*.enable_ipv6", why: "a network has IPv6 if its ipam section has an IPv6 subnet", harmless: "false"},
		{patterns: "networks.*.ipam.options networks.*.ipam.config.*.gateway networks.*.ipam.config.*.ip_range networks.*.ipam.config.*.aux_addresses", why: "a stack's network supports only subnets in ipam"},
		{patterns: inServices("external_links"), why: "services on one network reach each other by name"},
		{patterns: inServices("develop attach"), why: "it is used only by 'docker compose up' and 'docker compose watch'"},
		{patterns: inServices("depends_on.*.restart"), why: "restarting a service does not restart the services that depend on it", harmless: "false"},
		{patterns: inServices("volumes.*.bind.selinux"), why: "nodes do not use SELinux"},
		{patterns: inServices(`annotations blkio_config cpu_count cpu_percent cpu_rt_period cpu_rt_runtime dns_opt mac_address mem_swappiness
			memswap_limit oom_kill_disable oom_score_adj pull_refresh_after storage_opt ports.*.name ports.*.app_protocol
			networks.*.priority networks.*.gw_priority networks.*.interface_name networks.*.link_local_ips networks.*.mac_address
			volumes.*.bind.recursive volumes.*.tmpfs.mode volumes.*.volume.labels`), why: "stacks do not support it"},
	}
}

// split removes everything from a file that Docker's converter does not use. It saves what can be translated, and
// reports the rest.
func (r *reader) split(tree map[string]any) {
	dropUnsupported(r.report, tree)
	r.paths().takeRequiredPaths(tree)
	checkOpenSections(r.report, tree)
	hideImageOptions(r.report, tree)
	r.paths().warnOfRelativeBinds(tree)
	files := envFiles{report: r.report, disk: r.documents.disk, top: r.top(), scopes: r.documents.scopes, isProject: r.out.Specification}
	visit(tree, "services.*.env_file", func(service map[string]any, at keyPath) { files.addFiles(service, at, "environment") })
	visit(tree, "services.*.label_file", func(service map[string]any, at keyPath) { files.addFiles(service, at, "labels") })
	visit(tree, "services.*.ports", r.ports.takeAddresses)
	takeGPUs(r.report, tree)
	visit(tree, "services.*", r.takeExtras)
}

func (r *reader) paths() paths {
	return paths{
		report: r.report, top: r.top(), isProject: r.out.Specification, createsMissing: r.out.Specification && r.runsAsCompose(),
		folders: r.out.Folders, relative: r.out.Relative, mustExist: r.out.MustExist,
	}
}

// dropUnsupported removes and reports the keys that a stack does not support.
func dropUnsupported(r *report, tree map[string]any) {
	for _, g := range unsupportedKeys() {
		visit(tree, g.patterns, func(parent map[string]any, at keyPath) {
			switch {
			case g.harmless != "" && text(parent[at.key()]) == g.harmless:
			case g.dockerDrops:
				r.rejectInProject(at, g.why)
			case g.needed:
				r.reject(at, g.why)
			default:
				r.warnIgnored(at, g.why)
			}
			delete(parent, at.key())
		})
	}
}

// checkOpenSections names the unknown keys in the places where docker's schema allows any.
func checkOpenSections(r *report, tree map[string]any) {
	for patterns, known := range map[string]string{
		"volumes.*.bind.*": "propagation", "volumes.*.volume.*": "nocopy subpath", "volumes.*.tmpfs.*": "size",
		"secrets.*.* configs.*.*": "source target uid gid mode",
	} {
		visit(tree, inServices(patterns), func(_ map[string]any, at keyPath) {
			if unknownKey(map[string]any{at.key(): nil}, known) != "" {
				r.rejectInProject(at, "the key is unknown")
			}
		})
	}
}

// extras has, by service, the keys that docker's converter does not use.
type extras map[string]map[string]any

func (r *reader) takeExtras(services map[string]any, at keyPath) {
	service := section(services[at.key()])
	taken := map[string]any{}
	for key, value := range service {
		if containerLabel(key) != "" || slices.Contains(strings.Fields(translated), key) {
			taken[key] = value
			delete(service, key)
		}
	}
	merged, err := merge(r.budget, document{tree: r.extras[at.key()]}, document{tree: taken, places: r.report.places.find(at)}, keyPath{"services", "x"})
	r.extras[at.key()] = merged.tree
	if err != nil {
		r.report.failures = append(r.report.failures, err)
	}
}
