package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/docker/cli/cli/compose/schema"
	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/client/pkg/versions"

	"skep/store/labelspec"
	"skep/store/warning"
)

// translate adds to the loaded services what [reader.split] has taken from them.
func (r *reader) translate() {
	c, isProject := r.out.Config, r.out.Specification
	if versions.LessThan(c.Version, "3.5") { // which has no names of networks
		c.Version = schema.Version(nil)
	}
	fitNetworks(r.report, c.Networks, r.out.Name+"_")
	written := fitServices(r.report, c.Services, r.out.Name+"_")
	r.extras.rename(written)
	r.ports.rename(written)

	stack := deployedStack{name: r.out.Name, swarm: r.Swarm}
	labels := &labeler{report: r.report, disk: r.documents.disk, dir: r.Dir}
	nets := networks{report: r.report, config: c, isProject: isProject, stack: stack, lastFile: sync.OnceValue(stack.lastFile)}
	fixed := addresses{report: r.report, networks: c.Networks, isProject: isProject, taken: map[string]bool{}}
	images := &builds{report: r.report, stack: r.out.Name, top: r.top(), isProject: isProject, payloads: r.payloads, secrets: c.Secrets}
	nets.replaceBridges()
	byName := map[string]*types.ServiceConfig{}
	for i := range c.Services {
		s := &c.Services[i]
		byName[s.Name] = s
		keys := serviceKeys{report: r.report, at: keyPath{"services", s.Name}, values: r.extras[s.Name]}
		labels.labelKeys(s, keys)
		checkHookLevel(r.report, s, r.Swarm)
		nets.networkMode(s, keys)
		s.Ports = unique(s.Ports)
		labels.label(&s.Deploy.Labels, labelspec.PublishAddress, r.ports.labelFor(s), keys.at.to("ports"))
		labelExposed(s, keys)
		if build := keys.values["build"]; build != nil {
			images.addBuild(s, build, keys.at.to("build"))
		}
		keys.apply(s)
		if cmp.Or(written[s.Name], s.Name) == r.Activate {
			s.Deploy.Mode, s.Deploy.Replicas = "replicated-job", nil
		}
		if keys.keepsImage() {
			r.out.KeepImages = append(r.out.KeepImages, stack.name+"_"+s.Name)
		}
		if policy, _ := keys.get("pull_policy"); policy == "always" {
			r.out.PullImages = append(r.out.PullImages, stack.name+"_"+s.Name)
		}
		fixed.fixAddresses(s)
		dropRepeated(r.report, s)
		keepName(s, written)
	}

	order := dependencies{report: r.report, budget: r.budget, extras: r.extras, onlyStarted: map[[2]string]bool{}}
	r.out.dependsOn, r.out.orders = order.translate(stack.name, byName, labels)
	for _, s := range byName {
		nets.tidyAliases(s)
		finishImageMounts(s, images.list)
	}
	r.out.Builds = images.order(byName, r.out.dependsOn)
	if isProject {
		protectBraces(c)
	}
	if isProject && r.runsAsCompose() && len(r.report.failures) == 0 {
		applyComposeDefaults(stack, byName, order.onlyStarted)
		volumes := &anonymous{report: r.report, stack: stack, config: c}
		volumes.nameAll()
		r.out.Notes = append(r.out.Notes, volumes.notes...)
		r.out.News = volumes.news
	}
}

// dropRepeated removes the items that merged files repeat, which one file must not. Of several mounts at one path
// it keeps the last, as Compose does.
func dropRepeated(r *report, s *types.ServiceConfig) {
	s.CapAdd, s.CapDrop, s.ExtraHosts = unique(s.CapAdd), unique(s.CapDrop), unique(s.ExtraHosts)
	s.DNS, s.DNSSearch = unique(s.DNS), unique(s.DNSSearch)
	left := map[string]int{}
	for _, v := range s.Volumes {
		left[v.Target]++
	}
	s.Volumes = slices.DeleteFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool {
		left[v.Target]--
		if left[v.Target] > 0 {
			r.warnOfItem(keyPath{"services", s.Name, "volumes"}, v.Target, warning.DuplicateMount, "there are several mounts at %s, and only the last one is used", v.Target)
		}
		return left[v.Target] > 0
	})
}

func unique[T comparable](list []T) (out []T) {
	seen := map[T]bool{}
	for _, item := range list {
		if !seen[item] {
			seen[item] = true
			out = append(out, item)
		}
	}
	return out
}

// labelExposed records the key expose. All ports are open to the services on the same network, so it only tells an
// update which of them to wait for.
func labelExposed(s *types.ServiceConfig, keys serviceKeys) {
	var ports []string
	for _, port := range items(keys.values["expose"]) {
		ports = append(ports, fmt.Sprint(port))
	}
	if len(ports) > 0 {
		setLabel(&s.Deploy.Labels, labelspec.Expose, strings.Join(ports, ","))
	}
}
