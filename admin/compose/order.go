package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/store/labelspec"
)

// dependencies turns depends_on and links into the label that sets the start order of services.
type dependencies struct {
	*report
	budget *budget
	extras extras
	// onlyStarted has the pairs of a service and one that it needs started, but not healthy.
	onlyStarted map[[2]string]bool
}

// translate labels the services. It returns, by service, the services that its depends_on lists, and
// [object.Decisions.DependsOn].
func (r dependencies) translate(stack string, services map[string]*types.ServiceConfig, labels *labeler) (listed, orders map[string][]string) {
	listed, orders = map[string][]string{}, map[string][]string{}
	after := map[string][]string{}
	for _, name := range sortedKeys(services) {
		listed[name] = r.dependsOn(name, services)
		after[name] = unique(slices.Sorted(slices.Values(slices.Concat(listed[name], r.links(name, services)))))
	}
	state := map[string]bool{}
	for _, name := range sortedKeys(services) {
		r.breakCycles(name, after, state)
		if _, isWritten := services[name].Deploy.Labels[labelspec.After]; isWritten {
			orders[stack+"_"+name] = []string{}
		} else if len(after[name]) > 0 {
			orders[stack+"_"+name] = after[name]
		}
		labels.label(&services[name].Deploy.Labels, labelspec.After, joined(after[name]), keyPath{"services", name, "depends_on"})
	}
	return listed, orders
}

func (r dependencies) dependsOn(name string, services map[string]*types.ServiceConfig) (after []string) {
	at := keyPath{"services", name, "depends_on"}
	all, ok := pairs(r.extras[name]["depends_on"])
	if !ok {
		r.fail(at, "it must be a list of services, or a mapping")
	}
	for _, other := range sortedKeys(all) {
		long, s := section(all[other]), services[other]
		switch condition := cmp.Or(text(long["condition"]), "service_started"); {
		case unknownKey(long, "condition required") != "":
			r.fail(at.to(other, unknownKey(long, "condition required")), "unknown key")
		case s == nil && text(long["required"]) == "false":
		case s == nil:
			r.rejectInProject(at.to(other), "the stack has no such service, or its profile is not active")
		case condition == "service_completed_successfully":
			s.Deploy.Mode = strings.TrimSuffix(cmp.Or(s.Deploy.Mode, "replicated"), "-job") + "-job"
			// A swarm would repeat a job that fails, and half a migration must not run twice unasked.
			s.Deploy.RestartPolicy = cmp.Or(s.Deploy.RestartPolicy, &types.RestartPolicy{Condition: "none"})
			after = append(after, other)
		case condition == "service_started", condition == "service_healthy":
			r.onlyStarted[[2]string{name, other}] = condition == "service_started"
			after = append(after, other)
		default:
			r.fail(at.to(other, "condition"), "%.100q is not service_started, service_healthy or service_completed_successfully", condition)
		}
	}
	return after
}

// links gives the linked services their aliases, and returns their names.
func (r dependencies) links(name string, services map[string]*types.ServiceConfig) (after []string) {
	for _, link := range items(r.extras[name]["links"]) {
		at := keyPath{"services", name, "links", itemKey(link)}
		other, alias, _ := strings.Cut(r.scalarText(link, at), ":")
		if services[other] == nil {
			r.rejectInProject(at, "the stack has no service "+other)
			continue
		}
		r.budget.values += len(services[other].Networks)
		if r.budget.spend(0) == nil {
			addAlias(services[other], cmp.Or(alias, other))
		}
		if _, hasCondition := r.onlyStarted[[2]string{name, other}]; !hasCondition {
			r.onlyStarted[[2]string{name, other}] = true
		}
		after = append(after, other)
	}
	return after
}

// breakCycles reports and removes the dependencies that would make a service wait for itself. It is a depth-first
// search: done is false for a service while its dependencies are visited, and true afterwards.
func (r dependencies) breakCycles(name string, after map[string][]string, done map[string]bool) {
	if _, seen := done[name]; seen {
		return
	}
	done[name] = false
	after[name] = slices.DeleteFunc(after[name], func(other string) bool {
		r.breakCycles(other, after, done)
		if !done[other] {
			r.rejectInProject(keyPath{"services", name, "depends_on", other}, name+" and "+other+" would wait for each other")
		}
		return !done[other]
	})
	done[name] = true
}

// ShowDependencies puts depends_on back into the services, for those who read the printed file. docker's
// command ignores it.
func (p Project) ShowDependencies() {
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		s.DependsOn = p.dependsOn[s.Name]
	}
}
