package compose

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/cli/cli/compose/types"

	"skep/store/warning"
)

// serviceKeys has the keys of one service that Docker's converter does not use.
type serviceKeys struct {
	*report
	at     keyPath
	values map[string]any
}

// get returns the value of a key, and its path.
func (r serviceKeys) get(key string) (string, keyPath) {
	return r.scalarText(r.values[key], r.at.to(key)), r.at.to(key)
}

// apply translates the keys that have an equivalent below deploy.
func (r serviceKeys) apply(s *types.ServiceConfig) {
	r.restart(s)
	r.resources(s)
	r.image(s)
	if scale, at := r.get("scale"); scale != "" && s.Deploy.Replicas == nil {
		s.Deploy.Replicas = new(r.number(scale, at))
	}
}

// restart gives the policy that docker's converter gives, except for "no", which that leaves out.
func (r serviceKeys) restart(s *types.ServiceConfig) {
	value, at := r.get("restart")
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
func (r serviceKeys) resources(s *types.ServiceConfig) {
	all := &s.Deploy.Resources
	limits := types.ResourceLimit{NanoCPUs: r.cpus(), MemoryBytes: r.size(r.get("mem_limit"))}
	if pids, at := r.get("pids_limit"); pids != "" && pids != "-1" {
		limits.Pids = int64(r.number(pids, at))
	}
	if limits != (types.ResourceLimit{}) {
		own := cmp.Or(all.Limits, &types.ResourceLimit{})
		all.Limits = &types.ResourceLimit{
			NanoCPUs: cmp.Or(own.NanoCPUs, limits.NanoCPUs), MemoryBytes: cmp.Or(own.MemoryBytes, limits.MemoryBytes), Pids: cmp.Or(own.Pids, limits.Pids),
		}
	}
	if memory := r.size(r.get("mem_reservation")); memory > 0 {
		all.Reservations = cmp.Or(all.Reservations, &types.Resource{})
		all.Reservations.MemoryBytes = cmp.Or(all.Reservations.MemoryBytes, memory)
	}
}

func (r serviceKeys) cpus() string {
	const defaultPeriod = "100000"
	cpus, at := r.get("cpus")
	if _, err := strconv.ParseFloat(cmp.Or(cpus, "0"), 64); err != nil {
		r.fail(at, "%.100q is not a number", cpus)
	}
	quota, at := r.get("cpu_quota")
	if cpus != "" || quota == "" || quota == "-1" {
		return cpus
	}
	period, periodAt := r.get("cpu_period")
	return strconv.FormatFloat(float64(r.number(quota, at))/float64(max(1, r.number(cmp.Or(period, defaultPeriod), periodAt))), 'f', 3, 64)
}

// image handles the keys that say where a service's image comes from.
func (r serviceKeys) image(s *types.ServiceConfig) {
	if s.Image == "" {
		r.fail(r.at, "it has no image")
	} else if _, err := reference.ParseAnyReference(s.Image); err != nil {
		r.fail(r.at.to("image"), "%.200q: %w", s.Image, err)
	}
	if platform, _ := r.get("platform"); platform != "" {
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

// keepsImage reports whether the service's pull_policy keeps it from following a tag that moves.
func (r serviceKeys) keepsImage() bool {
	switch policy, at := r.get("pull_policy"); {
	case policy == "missing", policy == "if_not_present":
		return true
	case policy == "never":
		r.warn(at, warning.PullPolicyChanged, "it is treated as 'missing': a node that does not have the image gets it from another node or from its registry")
		return true
	case policy == "daily", policy == "weekly", policy == "refresh", strings.HasPrefix(policy, "every_"):
		r.warnIgnored(at, "every deploy looks up the tag in the registry, unless the policy is 'missing'")
	case policy != "" && policy != "always" && policy != "build":
		r.warnIgnored(at, "expected always, missing, never or build")
	}
	return false
}
