package runapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/exec/logconfig"
	"skep/store"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/ident"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// "skep stack run" executes one command in a container like those of a service. This file derives the spec of the job
// for that command, called a run, from the service's spec. The run must see the service's data and networks, but must
// not get its traffic or disturb its tasks.

// plan returns the spec of a run, and notes for the user.
func plan(s *store.Snapshot, svc *object.Service, req api.RunRequest) (spec swarm.ServiceSpec, notes []string, _ error) {
	spec = swarm.ServiceSpec{
		Annotations: swarm.Annotations{
			Name:   fmt.Sprintf("%s%.40s-%.8s", labelspec.RunPrefix, svc.Spec.Name, ident.NewID()),
			Labels: map[string]string{labelspec.Run: svc.Spec.Name, labelspec.RunStack: svc.Spec.Labels[labelspec.Stack]},
		},
		TaskTemplate: object.Copy(svc.Spec.TaskTemplate),
		Mode:         swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}},
		EndpointSpec: &swarm.EndpointSpec{Mode: swarm.ResolutionModeDNSRR},
	}
	object.FillMode(&spec.Mode)
	if req.TTY {
		spec.Labels[labelspec.RunSize] = labelspec.FormatSize(req.Size)
	}
	task := &spec.TaskTemplate
	keepApart(task)
	expandAs(svc, task.ContainerSpec)
	if err := setCommand(task.ContainerSpec, req); err != nil {
		return spec, nil, err
	}
	if !req.Write {
		notes = protectData(task.ContainerSpec)
	}
	if err := object.ValidateService(spec); err != nil {
		return spec, nil, err
	}
	constraints, err := constraintsFor(s, dataOwner(s, svc), req.Write)
	task.Placement.Constraints = append(task.Placement.Constraints, constraints...)
	return spec, notes, err
}

// keepApart removes the settings that would send the service's traffic to the run, repeat the command, or keep the
// run from being scheduled beside the service's tasks.
func keepApart(task *swarm.TaskSpec) {
	c := task.ContainerSpec
	c.Healthcheck = &container.HealthConfig{Test: []string{"NONE"}}
	// Keep only Skep's own labels. Third-party proxies and monitors find a service's containers by the others.
	maps.DeleteFunc(c.Labels, func(name, _ string) bool { return !strings.HasPrefix(name, labelspec.Prefix) })
	for i := range task.Networks {
		n := &task.Networks[i]
		n.Aliases = nil
		delete(n.DriverOpts, labelspec.FixedIPv4)
		delete(n.DriverOpts, labelspec.FixedIPv6)
	}
	if r := task.Resources; r != nil && r.Reservations != nil {
		r.Reservations.NanoCPUs, r.Reservations.MemoryBytes = 0, 0
	}
	task.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	// The output may be a dump or a password, and viewers can read logs.
	task.LogDriver = &swarm.Driver{Name: logconfig.None}
	task.Placement = cmp.Or(task.Placement, &swarm.Placement{})
	task.Placement.MaxReplicas = 0
}

// expandAs expands the templates in c as they would be for the first slot of svc. The run has another name, so a
// mount such as "{{.Service.Name}}-data" would otherwise name another volume. The fields of the task and its node are
// not known yet: they expand to their own placeholders, which the node fills in later.
func expandAs(svc *object.Service, c *swarm.ContainerSpec) {
	node := object.NodeInfo{
		ID: "{{.Node.ID}}", Hostname: "{{.Node.Hostname}}",
		Platform: swarm.Platform{Architecture: "{{.Node.Platform.Architecture}}", OS: "{{.Node.Platform.OS}}"},
	}
	first := &object.Task{ID: "{{.Task.ID}}", ServiceID: svc.ID, Slot: 1}
	if svc.JobStatus != nil {
		first.JobIteration = &svc.JobStatus.JobIteration
	}
	scope := object.NewScope(first, &object.Revision{Service: svc.Spec.Annotations}, node)
	if object.IsGlobal(svc.Spec.Mode) {
		scope.Task.Slot = node.ID
	}
	texts := []*string{&c.Hostname}
	for i := range c.Env {
		texts = append(texts, &c.Env[i])
	}
	for i := range c.Mounts {
		texts = append(texts, &c.Mounts[i].Source, &c.Mounts[i].Target)
	}
	for _, text := range texts {
		if expanded, err := scope.ExpandFields(*text); err == nil { // other templates are left to the node
			*text = expanded
		}
	}
}

// setCommand applies the request's command, environment, user and terminal to the container's spec.
func setCommand(c *swarm.ContainerSpec, req api.RunRequest) error {
	if len(req.Entrypoint) > 0 {
		c.Command, c.Args = req.Entrypoint, nil
	}
	if len(req.Command) > 0 {
		c.Args = req.Command
	}
	for _, variable := range req.Env {
		name, _, hasValue := strings.Cut(variable, "=")
		if name == "" || !hasValue {
			return httpapi.Invalid("Env: %.100q is not NAME=value", variable)
		}
		c.Env = slices.DeleteFunc(c.Env, func(old string) bool { return old == name || strings.HasPrefix(old, name+"=") })
		c.Env = append(c.Env, strings.ReplaceAll(variable, "{{", `{{"{{"}}`)) // the value is no template
	}
	c.User = cmp.Or(req.User, c.User)
	c.Dir = cmp.Or(req.Dir, c.Dir)
	c.TTY, c.OpenStdin = req.TTY, true
	if c.Init == nil && !req.NoInit {
		c.Init = new(true) // the first process gets no Ctrl-C unless it has a handler
	}
	return nil
}

// protectData makes the mounts read-only that outlast the container. A second database server on
// the directory of the first would ruin it, and nothing tells which directories are such.
func protectData(c *swarm.ContainerSpec) (notes []string) {
	var targets []string
	for i := range c.Mounts {
		if m := &c.Mounts[i]; object.CanHoldData(*m) && m.Source != "" && !m.ReadOnly {
			m.ReadOnly = true
			targets = append(targets, m.Target)
		}
	}
	if len(targets) == 0 {
		return nil
	}
	return []string{"Read-only without --write: " + strings.Join(targets, ", ")}
}

// constraintsFor returns the constraints that keep a run on the node with the service's local data.
func constraintsFor(s *store.Snapshot, svc *object.Service, writes bool) ([]string, error) {
	dataNodeID := dataNode(s, svc)
	if dataNodeID == "" && writes && s.Nodes.Len() > 1 && hasLocalData(s, svc) {
		return nil, errkind.Errorf(errdefs.ErrFailedPrecondition,
			"service %s has not run on any node yet, so the command might write its data on the wrong node: start the service first, or omit --write", svc.Spec.Name)
	}
	if dataNodeID != "" {
		return []string{"node.id==" + dataNodeID}, nil
	}
	return nil, nil
}

// hasLocalData reports whether a service mounts a local volume or a directory of a node. Swarm volumes do not
// count, because the scheduler itself places a task with them.
func hasLocalData(s *store.Snapshot, svc *object.Service) bool {
	task := object.Copy(svc.Spec.TaskTemplate)
	for _, use := range volumes.UsesIn(s, svc, 1) {
		task.ContainerSpec.Mounts = slices.DeleteFunc(task.ContainerSpec.Mounts, func(m mount.Mount) bool { return m.Target == use.Mount.Target })
	}
	return homes.MountsData(&task)
}

// dataNode returns the ID of the node with a service's local data, or "". It prefers the node of the running task
// with the lowest slot, then the node that is recorded for the data of slot 1, and then that of the last task that
// ran.
func dataNode(s *store.Snapshot, svc *object.Service) string {
	if !hasLocalData(s, svc) {
		return ""
	}
	var last *object.Task
	for t := range s.Tasks.By(store.ByService, svc.ID) { // in the order of their slots
		if _, exists := s.Nodes.Get(t.NodeID); !exists || t.IsPreDeploy() {
			continue
		}
		if runs := t.Status.State == swarm.TaskStateRunning && !object.Ended(t.DesiredState); runs && !swarmstate.IsDown(s, t.NodeID) {
			return t.NodeID
		}
		if homes.Ran(t) && (last == nil || t.CreatedAt.After(last.CreatedAt)) {
			last = t
		}
	}
	first := &object.Task{ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1}
	if traces := homes.Of(s, first); len(traces) > 0 {
		return traces[0].Task.NodeID
	}
	if last != nil { // homes.Of has no record for jobs and global services
		return last.NodeID
	}
	return ""
}
