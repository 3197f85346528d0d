package scheduler_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

// member is a service of a test. Its mounts are sources, with ":ro" if they are only read.
type member struct {
	mounts          string
	replicas        uint64 // 0 means 1
	constraint      string
	cpus            int64
	anywhere, stack string
	job             bool
	// partners is the label that a deploy gives the writers of a swarm volume.
	partners string
	// runs and ran are the nodes of a task that runs, and of one that has ended. Unless one runs,
	// the service has a pending task.
	runs, ran string
}

func (m member) spec(name string) swarm.ServiceSpec {
	spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{},
		Resources:     &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: m.cpus * 1e9}},
		Placement:     &swarm.Placement{Constraints: strings.Fields(m.constraint)},
	}}
	spec.Name, spec.Labels = name, map[string]string{labelspec.Anywhere: m.anywhere, "com.docker.stack.namespace": m.stack}
	if m.partners != "" {
		spec.Labels[labelspec.SharedWith] = m.partners
	}
	if m.job {
		spec.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
	} else {
		spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(max(m.replicas, 1))}
	}
	for text := range strings.FieldsSeq(m.mounts) {
		source, readOnly := strings.CutSuffix(text, ":ro")
		each := mount.Mount{Type: mount.TypeVolume, Source: source, ReadOnly: readOnly}
		if strings.HasPrefix(source, "/") {
			each.Type = mount.TypeBind
		}
		if source == "nfs" {
			each.VolumeOptions = &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: map[string]string{"type": "nfs"}}}
		}
		spec.TaskTemplate.ContainerSpec.Mounts = append(spec.TaskTemplate.ContainerSpec.Mounts, each)
	}
	return spec
}

// deploy creates the services a, b, c and so on, with their tasks.
func deploy(t *testing.T, s *storetest.Local, members []member) (all []*object.Service) {
	t.Helper()
	for i, m := range members {
		var svc *object.Service
		s.Write(t, func(tx *store.Tx) { svc = store.CreateService(tx, m.spec(string(rune('a'+i))), nil) })
		svc, _ = s.Snapshot().Services.Get(svc.ID)
		task := pending(svc, 1)
		task.ID = svc.Spec.Name
		if m.runs != "" {
			task = on(task, m.runs, swarm.TaskStateRunning)
		}
		if m.ran != "" {
			old := on(pending(svc, 1), m.ran, swarm.TaskStateShutdown)
			old.ID, old.DesiredState, old.RunningSince = "old-"+task.ID, swarm.TaskStateShutdown, 1
			create(t, s, old)
		}
		create(t, s, task)
		all = append(all, svc)
	}
	return all
}

func TestPlan_ServicesThatShareDataRunTogether(t *testing.T) {
	drained := func(n *object.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain }
	paused := func(n *object.Node) { n.Spec.Availability = swarm.NodeAvailabilityPause }
	for name, tt := range map[string]struct {
		members []member
		n2      func(*object.Node)
		want    string // for the pending tasks
	}{
		"at the same moment":       {members: []member{{mounts: "v"}, {mounts: "v"}}, want: "a n1, b n1"},
		"through a third":          {members: []member{{mounts: "v", runs: "n2"}, {mounts: "v w"}, {mounts: "w"}}, want: "b n2, c n2"},
		"a reader":                 {members: []member{{mounts: "v", runs: "n2"}, {mounts: "v:ro"}}, want: "b n2"},
		"a directory":              {members: []member{{mounts: "/srv", runs: "n2"}, {mounts: "/srv/:ro"}}, want: "b n2"},
		"a job":                    {members: []member{{mounts: "v", runs: "n2"}, {mounts: "v:ro", job: true}}, want: "b n2"},
		"a node for all":           {members: []member{{mounts: "v"}, {mounts: "v", constraint: "node.id==n2"}}, want: "a n2, b n2"},
		"room for all":             {members: []member{{mounts: "v", cpus: 2}, {mounts: "v", cpus: 2}, {cpus: 1, runs: "n1"}, {runs: "n2"}, {runs: "n2"}, {cpus: 1, runs: "n3"}}, want: "a n2, b n2"},
		"where the partner ran":    {members: []member{{mounts: "v"}, {mounts: "v", ran: "n2"}}, want: "a n2, b n2"},
		"their node is drained":    {members: []member{{mounts: "v", ran: "n2"}, {mounts: "v", ran: "n2"}}, n2: drained, want: "a n2, b n2"},
		"the partner's is paused":  {members: []member{{mounts: "v", runs: "n2"}, {mounts: "v"}}, n2: paused, want: "b: waiting for node n2, which has volume v of service a: it is paused"},
		"its own data comes first": {members: []member{{mounts: "v", runs: "n1"}, {mounts: "v", ran: "n2"}}, want: "b n2"},
		"a constraint comes first": {members: []member{{mounts: "v", runs: "n2"}, {mounts: "v", constraint: "node.id==n3"}}, want: "b n3"},

		"only readers":     {members: []member{{mounts: "v:ro", runs: "n2"}, {mounts: "v:ro"}}, want: "b n1"},
		"a socket":         {members: []member{{mounts: "/var/run/docker.sock", runs: "n2"}, {mounts: "/var/run/docker.sock"}}, want: "b n1"},
		"mount options":    {members: []member{{mounts: "nfs", runs: "n2"}, {mounts: "nfs"}}, want: "b n1"},
		"several replicas": {members: []member{{mounts: "v", runs: "n2"}, {mounts: "v", replicas: 2}}, want: "b n1"},
		"the label":        {members: []member{{mounts: "/mnt/a", runs: "n2"}, {mounts: "/mnt/a", anywhere: "/mnt"}}, want: "b n1"},

		"one task and its directory":      {members: []member{{mounts: "/srv", ran: "n2"}}, want: "a n2"},
		"it waits for its directory":      {members: []member{{mounts: "/srv", ran: "n2"}}, n2: paused, want: "a: waiting for node n2, which has directory /srv: it is paused"},
		"replicas and one directory":      {members: []member{{mounts: "/srv", ran: "n2", replicas: 2}}, want: "a n1"},
		"replicas and a directory each":   {members: []member{{mounts: "/srv/{{.Task.Slot}}", ran: "n2", replicas: 2}}, want: "a n2"},
		"a directory that is only read":   {members: []member{{mounts: "/srv:ro", ran: "n2"}}, want: "a n1"},
		"a directory that all nodes have": {members: []member{{mounts: "/srv", ran: "n2", anywhere: "/srv"}}, want: "a n1"},
	} {
		t.Run(name, func(t *testing.T) {
			second := node("n2")
			if tt.n2 != nil {
				tt.n2(second)
			}
			s, _ := swarmOf(t, swarm.ServiceSpec{}, node("n1"), second, node("n3"))
			deploy(t, s, tt.members)
			if got := strings.Join(slices.Sorted(slices.Values(once(s, time.Now()))), ", "); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestPlan_TheFirstOfAStackWaitsForTheOthers(t *testing.T) {
	s, _ := swarmOf(t, swarm.ServiceSpec{}, node("n1"), node("n2"))
	first := deploy(t, s, []member{{mounts: "v", stack: "shop"}})[0]
	if got := once(s, first.CreatedAt); len(got) > 0 {
		t.Errorf("at once: %q", got)
	}
	if got := once(s, first.CreatedAt.Add(time.Second)); !slices.Equal(got, []string{"a n1"}) {
		t.Errorf("a second later: %q", got)
	}
}

func TestSharing_NamesWhatIsSplit(t *testing.T) {
	for name, tt := range map[string]struct {
		members []member
		deploy  member // the next spec of service b
		splits  string
		tie     string // of b to n2
		warning string
	}{
		"together": {members: []member{{mounts: "v", runs: "n2"}, {mounts: "v", runs: "n2"}}, deploy: member{mounts: "v"}, tie: "volume v"},
		"apart": {
			members: []member{{mounts: "v", runs: "n1"}, {mounts: "v:ro", runs: "n2"}}, deploy: member{mounts: "v:ro"},
			splits: "{v map[n1:[a] n2:[b]] n1}", tie: "volume v", warning: "volume v is split: the services a, b share it",
		},
		"about to join": {members: []member{{mounts: "/srv", runs: "n2"}, {mounts: "/srv:ro"}}, deploy: member{mounts: "/srv:ro"}, tie: "directory /srv"},
		"a new one is kept away": {
			members: []member{{mounts: "v", runs: "n2"}, {}}, deploy: member{mounts: "v", constraint: "node.id==n1"}, warning: "volume v is split",
		},
		"replicas": {members: []member{{mounts: "v", runs: "n2"}, {}}, deploy: member{mounts: "v", replicas: 2}, warning: "volume v is shared with service b, whose replicas"},
		"replicas on a volume of the swarm that the client has yet to create": {
			members: []member{{mounts: "v:ro"}, {}}, deploy: member{mounts: "v", replicas: 2, partners: `{"v": ["b"]}`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := swarmOf(t, swarm.ServiceSpec{}, node("n1"), node("n2"))
			b := deploy(t, s, tt.members)[1]
			if got := strings.Trim(fmt.Sprint(homes.NewSharing(s.Snapshot()).Splits()), "[]"); got != tt.splits {
				t.Errorf("splits: %s", got)
			}
			if got := homes.Tie(s.Snapshot(), b, 1, "n2"); got != tt.tie {
				t.Errorf("tie: %q", got)
			}
			spec := tt.deploy.spec("b")
			got := homes.SplitWarnings(s.Snapshot(), spec).Texts()
			if len(got) != min(len(tt.warning), 1) || !strings.HasPrefix(strings.Join(got, ""), tt.warning) {
				t.Errorf("warnings: %q", got)
			}
		})
	}
}
