package plan

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/logconfig"
	"skep/store/cron"
	"skep/store/datastore"
	"skep/store/object"
)

const skepSocket = "/run/skep.sock"

// checkService refuses a service that Skep cannot run as Docker does, and notes what changes for it. The
// service must be the last one of g.Services.
func (g *Group) checkService(in Input, s swarm.Service) {
	name := s.Spec.Name
	c := s.Spec.TaskTemplate.ContainerSpec
	if c == nil {
		g.refuse("service %s is a plugin, which Skep does not run", name)
		return
	}
	if err := cmp.Or(checkSpec(s.Spec), checkReferences(in, s)); err != nil {
		g.refuse("service %s: %v", name, err)
	}
	if in.Skep != nil && slices.Contains(in.Skep.Services, name) {
		g.refuse("Skep has a service %s already: remove one of the two", name)
	}
	if !strings.Contains(c.Image, "@") {
		g.note("image %s has no digest: the image that Docker currently runs is copied and pinned", c.Image)
	}
	ports := cmp.Or(s.Spec.EndpointSpec, &swarm.EndpointSpec{}).Ports
	if slices.ContainsFunc(ports, func(p swarm.PortConfig) bool { return p.PublishedPort == 0 }) {
		g.note("service %s has an automatically assigned published port, which may be different in Skep", name)
	}
	if private := datastore.Private(nil).Missing(&s.Spec); len(private) > 0 {
		g.note("in Skep, service %s %s", name, private.Explain(s.Spec.Labels))
	}
	if len(ports) > 0 && in.remote() {
		g.note("the ports of service %s will be published at the addresses of the new machines: point its clients there", name)
	}
	for _, m := range c.Mounts {
		g.checkMount(in, name, m)
	}
	if service := g.Services[len(g.Services)-1]; len(service.holds(in.Docker)) > 0 {
		g.note("service %s %s %s, and gets constraints that keep it there", name, service.tie(), in.Docker.hostnames(service.Nodes))
	}
	g.checkEngineLabels(in, s.Spec)
	g.checkPaths(in, s)
	g.noteConstraints(in, s.Spec)
}

// checkEngineLabels refuses a service that would be placed differently, because a node file lacks a label.
func (g *Group) checkEngineLabels(in Input, spec swarm.ServiceSpec) {
	constraints := strings.Join(cmp.Or(spec.TaskTemplate.Placement, &swarm.Placement{}).Constraints, " ")
	for _, n := range in.Docker.Nodes {
		m, found := in.Skep.machine(n.ID)
		for _, key := range sortedKeys(n.Description.Engine.Labels) {
			value := n.Description.Engine.Labels[key]
			lacksLabel := found && m.Node.Description.Engine.Labels[key] != value
			if lacksLabel && strings.Contains(constraints, "engine.labels."+key) {
				g.refuse("service %s needs the label '%s: %s' under swarm.labels in the node file of %s", spec.Name, key, value, m.Node.Description.Hostname)
			}
		}
	}
}

func checkSpec(spec swarm.ServiceSpec) error {
	if err := cmp.Or(object.ValidateService(spec), cron.Check(&spec)); err != nil {
		return err
	}
	if d := spec.TaskTemplate.LogDriver; d != nil {
		if _, err := logconfig.Parse(d.Name, d.Options); err != nil {
			return err
		}
	}
	c := spec.TaskTemplate.ContainerSpec
	switch p := c.Privileges; {
	case !c.Isolation.IsDefault():
		return errors.New("isolation other than default is not supported")
	case p == nil:
	case p.CredentialSpec != nil && *p.CredentialSpec != (swarm.CredentialSpec{}):
		return errors.New("credential specs are not supported")
	case p.SELinuxContext != nil && *p.SELinuxContext != (swarm.SELinuxContext{Disable: p.SELinuxContext.Disable}):
		return errors.New("SELinux contexts are not supported")
	}
	return nil
}

func checkReferences(in Input, s swarm.Service) error {
	if in.Docker.Legacy[s.ID] {
		return errors.New("its networks were set by a client older than Docker 1.13: create it again with a newer one")
	}
	for _, t := range s.Spec.TaskTemplate.Networks {
		if n := in.Docker.Network(t.Target); !predefined(n) {
			if err := checkNetwork(n); err != nil {
				return fmt.Errorf("network %s: %w", n.Name, err)
			}
		}
	}
	for _, ref := range s.Spec.TaskTemplate.ContainerSpec.Secrets {
		if slices.ContainsFunc(in.Docker.Secrets, func(o swarm.Secret) bool { return o.ID == ref.SecretID && o.Spec.Driver != nil }) {
			return fmt.Errorf("secret %s has a driver, which is not supported", ref.SecretName)
		}
	}
	return nil
}

// checkMount handles a mount that is not the same after the move. If a task can write data there that
// would stay behind, the user has to accept that. Otherwise a note is enough.
func (g *Group) checkMount(in Input, service string, m mount.Mount) {
	switch {
	case isDockerSocket(m):
		g.note("service %s mounts %s in place of Docker's socket: change that in its stack file, too", service, skepSocket)
	case writesToMachine(m) && in.remote():
		g.leaves(in, service, m.Target, "data in "+hostPath(m)+", which does not move to other machines", "Put it into a volume without options")
	case m.Type == mount.TypeBind && in.remote():
		g.note("service %s has a bind mount of %s, which does not move to other machines: provide it there before the move", service, m.Source)
	case in.Docker.owns(m) && writesToMachine(m):
		g.leaves(in, service, m.Target, "data in "+hostPath(m)+", which is inside Docker's data directory, and is not copied to Skep",
			"Mount a named volume or a directory elsewhere")
	case in.Docker.owns(m):
		g.note("service %s continues to mount %s, which belongs to Docker", service, hostPath(m))
	case m.Type == mount.TypeVolume && m.Source == "":
		g.leavesAnonymous(in, service, m.Target)
	case m.Type == mount.TypeCluster, m.Type == mount.TypeImage, m.Type == mount.TypeNamedPipe:
		g.refuse("service %s: mounts of the type %s are not supported", service, m.Type)
	}
}

func isDockerSocket(m mount.Mount) bool {
	source := path.Clean(m.Source)
	isSocketPath := source == "/var/run/docker.sock" || source == "/run/docker.sock"
	return m.Type == mount.TypeBind && isSocketPath
}

// checkJobs refuses a group while a job that is tied to it has not ended.
func (g *Group) checkJobs(in Input) {
	for _, job := range in.Docker.Services {
		tied := func(s Service) bool { return overlap(bonds(in, s.Spec), bonds(in, job.Spec)) }
		unfinished := func(t swarm.Task) bool { return t.ServiceID == job.ID && !object.Ended(t.Status.State) }
		concernsGroup := isJob(job.Spec) && slices.ContainsFunc(g.Services, tied)
		if concernsGroup && slices.ContainsFunc(in.Docker.Tasks, unfinished) {
			g.refuse("job %s has not finished: wait for it, or remove it", job.Spec.Name)
		}
	}
}

// IDs has the IDs of Skep's secrets and configs, by name.
type IDs struct{ Secrets, Configs map[string]string }

// ForSkep returns the spec that a service has in Skep. nodes has Skep's node for each ID of Docker's.
// The constraints pins, which a return has added, are left out.
func ForSkep(d Docker, s Service, nodes map[string]swarm.Node, ids IDs, pins []string) swarm.ServiceSpec {
	spec := clone(s.Spec)
	task := &spec.TaskTemplate
	c := task.ContainerSpec
	c.Image = cmp.Or(s.Image, c.Image)
	for _, ref := range c.Secrets {
		ref.SecretID = ids.Secrets[ref.SecretName]
	}
	for _, ref := range c.Configs {
		ref.ConfigID = ids.Configs[ref.ConfigName]
	}
	for i, m := range c.Mounts {
		if isDockerSocket(m) {
			c.Mounts[i].Source = skepSocket
		}
	}
	if p := task.Placement; p != nil {
		p.Constraints = slices.DeleteFunc(p.Constraints, func(text string) bool { return slices.Contains(pins, text) })
	}
	constrain(&spec, Service{Spec: spec, Nodes: s.Nodes}.holds(d))
	if p := task.Placement; p != nil {
		for i, text := range p.Constraints {
			p.Constraints[i] = rewritten(d, text, nodes)
		}
	}
	return spec
}

// rewritten returns a constraint on the ID or host name of one of Docker's nodes as one on the node of Skep
// that takes over from it. It returns any other constraint unchanged.
func rewritten(d Docker, constraint string, nodes map[string]swarm.Node) string {
	m := regexp.MustCompile(`(?i)^\s*node\.(id|hostname)\s*(==|!=)\s*(.*?)\s*$`).FindStringSubmatch(constraint)
	if m == nil {
		return constraint
	}
	for id, n := range nodes {
		old, now := id, n.ID
		if strings.EqualFold(m[1], "hostname") {
			old, now = d.Hostname(id), n.Description.Hostname
		}
		if strings.EqualFold(m[3], old) && old != now {
			return "node." + m[1] + m[2] + now
		}
	}
	return constraint
}

// ForDocker returns the spec with which a service returns, and the constraints that it has gained.
// Docker would otherwise start it on any node, with an empty or old volume or directory.
func (g *Group) ForDocker(d Docker, s Service) (spec swarm.ServiceSpec, pins []string) {
	spec = clone(s.Spec)
	pins = s.holds(d)
	for _, v := range g.Volumes {
		if !v.PerNode && slices.Contains(v.Users, spec.Name) {
			pins = []string{"node.id==" + v.Node} // the one node with its data replaces the looser constraints
		}
	}
	pins = constrain(&spec, pins)
	return spec, pins
}

// constrain gives a spec constraints, and returns those that it did not have.
func constrain(spec *swarm.ServiceSpec, constraints []string) (added []string) {
	p := cmp.Or(spec.TaskTemplate.Placement, &swarm.Placement{})
	for _, text := range constraints {
		if !slices.Contains(p.Constraints, text) {
			added = append(added, text)
			p.Constraints = append(p.Constraints, text)
			spec.TaskTemplate.Placement = p
		}
	}
	return added
}

func (d Docker) withNetworkNames(spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec.TaskTemplate.Networks = slices.Clone(spec.TaskTemplate.Networks)
	for i, t := range spec.TaskTemplate.Networks {
		spec.TaskTemplate.Networks[i].Target = d.Network(t.Target).Name
	}
	return spec
}

func clone(spec swarm.ServiceSpec) (out swarm.ServiceSpec) {
	text, _ := json.Marshal(spec) // it came as JSON
	_ = json.Unmarshal(text, &out)
	return out
}
