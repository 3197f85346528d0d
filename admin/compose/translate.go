package compose

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/cli/cli/compose/schema"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/go-units"
	"github.com/moby/moby/client/pkg/versions"
)

// translate adds to the loaded services what [reader.split] has taken from them.
func (r *reader) translate() {
	c := r.out.Config
	if versions.LessThan(c.Version, "3.5") { // which has no names of networks
		c.Version = schema.Version(nil)
	}
	r.fitNetworks()
	written := r.fitServices()
	byName := map[string]*types.ServiceConfig{}
	for i := range c.Services {
		byName[c.Services[i].Name] = &c.Services[i]
	}
	r.translateNetworks()
	for i := range c.Services {
		r.translateService(&c.Services[i])
		keepName(&c.Services[i], written)
	}
	r.translateDependencies(byName)
	builds{r}.order(byName)
	if r.out.Specification {
		r.protectBraces()
	}
	if r.out.Specification && r.Swarm != nil && len(r.failures) == 0 {
		asCompose{r}.run(byName)
	}
}

func (r *reader) translateService(s *types.ServiceConfig) {
	at, extras := keyPath{"services", s.Name}, r.extras[s.Name]
	r.checkOwnLabels(s, at)
	for _, key := range sortedKeys(extras) {
		if containerLabel(key) != "" {
			r.labelContainer(s, extras[key], at.to(key))
		}
	}
	word := func(key string) (string, keyPath) { return r.word(extras[key], at.to(key)), at.to(key) }
	r.networkMode(s, word)
	r.labelAddresses(s, at)
	r.restart(s, word)
	r.resources(s, word)
	r.image(s, word)
	if scale, here := word("scale"); scale != "" && s.Deploy.Replicas == nil {
		s.Deploy.Replicas = new(r.number(scale, here))
	}
	addresses{r}.fixAddresses(s)
	// Merged files may repeat an item, which one file must not.
	s.CapAdd, s.CapDrop, s.ExtraHosts = unique(s.CapAdd), unique(s.CapDrop), unique(s.ExtraHosts)
	s.DNS, s.DNSSearch = unique(s.DNS), unique(s.DNSSearch)
	r.dropHiddenMounts(s)
}

// dropHiddenMounts keeps the last of several mounts at one path, as Compose does.
func (r *reader) dropHiddenMounts(s *types.ServiceConfig) {
	left := map[string]int{}
	for _, v := range s.Volumes {
		left[v.Target]++
	}
	s.Volumes = slices.DeleteFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool {
		if left[v.Target]--; left[v.Target] > 0 {
			r.warn(keyPath{"services", s.Name, "volumes"}, "of the mounts at %s, only the last counts", v.Target)
		}
		return left[v.Target] > 0
	})
}

// words returns the value of a service's key, and its path.
type words func(key string) (string, keyPath)

func unique[T comparable](list []T) (out []T) {
	seen := map[T]bool{}
	for _, item := range list {
		if !seen[item] {
			seen[item], out = true, append(out, item)
		}
	}
	return out
}

func (r *reader) number(s string, at keyPath) uint64 {
	n, err := strconv.ParseUint(s, 10, 63)
	if err != nil {
		r.fail(at, "%.100q is not a whole number", s)
	}
	return n
}

// restart gives the policy that docker's converter gives, except for "no", which that leaves out.
func (r *reader) restart(s *types.ServiceConfig, word words) {
	value, at := word("restart")
	conditions := map[string]string{"no": "none", "false": "none", "always": "any", "unless-stopped": "any", "on-failure": "on-failure"}
	if own := s.Deploy.RestartPolicy; own != nil { // for Compose too, it comes first and takes the words of restart
		own.Condition = cmp.Or(conditions[own.Condition], own.Condition)
		return
	}
	if value == "" {
		return
	}
	name, attempts, _ := strings.Cut(value, ":")
	condition := conditions[name]
	if condition == "" {
		r.fail(at, "%.100q is not no, always, unless-stopped or on-failure[:ATTEMPTS]", value)
	}
	s.Deploy.RestartPolicy = &types.RestartPolicy{Condition: condition}
	if n := r.number(cmp.Or(attempts, "0"), at); n > 0 {
		s.Deploy.RestartPolicy.MaxAttempts = &n
	}
}

// resources moves a container's limits below deploy, where those that are there already come first.
func (r *reader) resources(s *types.ServiceConfig, word words) {
	all := &s.Deploy.Resources
	limits := types.ResourceLimit{NanoCPUs: r.cpus(word), MemoryBytes: r.size(word("mem_limit"))}
	if pids, at := word("pids_limit"); pids != "" && pids != "-1" {
		limits.Pids = int64(r.number(pids, at))
	}
	if limits != (types.ResourceLimit{}) {
		own := cmp.Or(all.Limits, &types.ResourceLimit{})
		all.Limits = &types.ResourceLimit{
			NanoCPUs: cmp.Or(own.NanoCPUs, limits.NanoCPUs), MemoryBytes: cmp.Or(own.MemoryBytes, limits.MemoryBytes), Pids: cmp.Or(own.Pids, limits.Pids),
		}
	}
	if memory := r.size(word("mem_reservation")); memory > 0 {
		all.Reservations = cmp.Or(all.Reservations, &types.Resource{})
		all.Reservations.MemoryBytes = cmp.Or(all.Reservations.MemoryBytes, memory)
	}
}

func (r *reader) cpus(word words) string {
	const defaultPeriod = "100000"
	cpus, at := word("cpus")
	if _, err := strconv.ParseFloat(cmp.Or(cpus, "0"), 64); err != nil {
		r.fail(at, "%.100q is not a number", cpus)
	}
	quota, at := word("cpu_quota")
	if cpus != "" || quota == "" || quota == "-1" {
		return cpus
	}
	period, periodAt := word("cpu_period")
	return strconv.FormatFloat(float64(r.number(quota, at))/float64(max(1, r.number(cmp.Or(period, defaultPeriod), periodAt))), 'f', 3, 64)
}

func (r *reader) size(s string, at keyPath) types.UnitBytes {
	n, err := units.RAMInBytes(cmp.Or(s, "0"))
	if err != nil {
		r.fail(at, "%.100q is not a size such as 64m", s)
	}
	return types.UnitBytes(n)
}

// image handles the keys that say where a service's image comes from.
func (r *reader) image(s *types.ServiceConfig, word words) {
	at := keyPath{"services", s.Name}
	if build := r.extras[s.Name]["build"]; build != nil {
		r.addBuild(s, build, at.to("build"))
	}
	if s.Image == "" {
		r.fail(at, "it has no image")
	} else if _, err := reference.ParseAnyReference(s.Image); err != nil {
		r.fail(at.to("image"), "%.200q: %w", s.Image, err)
	}
	if policy, here := word("pull_policy"); policy != "" && policy != "always" && policy != "build" {
		r.ignore(here, "a deployment looks up the tag unless you give --resolve-image, and nodes pull the images that they lack")
	}
	if platform, _ := word("platform"); platform != "" {
		system, rest, _ := strings.Cut(platform, "/")
		arch, _, _ := strings.Cut(rest, "/")
		constraints := &s.Deploy.Placement.Constraints
		if arch == "" {
			*constraints = append(*constraints, "node.platform.os=="+system)
		} else { // nodes report what uname does
			*constraints = append(*constraints, "node.platform.arch=="+cmp.Or(map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[arch], arch))
		}
	}
}
