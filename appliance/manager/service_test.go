package manager_test

import (
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/rogpeppe/go-internal/testscript"

	"skep/store"
	"skep/store/cron"
	"skep/store/object"
	"skep/store/startorder"
)

// cmdService creates a service: service NAME [KEY=VALUE...], see amend.
func (w *world) cmdService(ts *testscript.TestScript, args []string) {
	spec := swarm.ServiceSpec{}
	spec.Name, spec.Labels = args[0], map[string]string{}
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "img"}
	for _, a := range args[1:] {
		w.amend(ts, &spec, a)
	}
	w.store.Write(w.t, func(tx *store.Tx) {
		s := store.CreateService(tx, spec, nil)
		cron.Created(s, time.Now())
		startorder.Created(s)
	})
	synctest.Wait()
}

// cmdUpdate changes a service: update NAME [KEY=VALUE...], see amend.
func (w *world) cmdUpdate(ts *testscript.TestScript, args []string) {
	old := w.service(ts, args[0])
	spec := old.Clone().(*object.Service).Spec
	for _, a := range args[1:] {
		w.amend(ts, &spec, a)
	}
	deploys := slices.ContainsFunc(args, func(a string) bool { return a == "force" || strings.HasPrefix(a, "image=") })
	w.store.Write(w.t, func(tx *store.Tx) {
		s := store.UpdateService(tx, old, spec, nil)
		cron.Changed(old, s, slices.Contains(args, "force"), time.Now())
		startorder.Changed(old, s, deploys)
	})
	synctest.Wait()
}

// cmdVerdict does the judge's part for the running tasks of the current revision: verdict NAME REASON.
func (w *world) cmdVerdict(ts *testscript.TestScript, args []string) {
	s := w.service(ts, args[0])
	w.store.Write(w.t, func(tx *store.Tx) {
		for t := range tx.Base().Tasks.By(store.ByService, s.ID) {
			if t.SpecVersion == s.SpecVersion && t.Status.State == swarm.TaskStateRunning {
				t = t.Clone().(*object.Task)
				t.Explain(object.Reason(args[1]), "")
				tx.Update(t)
			}
		}
	})
	synctest.Wait()
}

// cmdRebalance stores the request to rebalance a service: rebalance NAME.
func (w *world) cmdRebalance(ts *testscript.TestScript, args []string) {
	s := w.service(ts, one(ts, args)).Clone().(*object.Service)
	s.Rebalance = time.Now().UnixNano()
	w.store.Write(w.t, func(tx *store.Tx) { tx.Update(s) })
	synctest.Wait()
}

// cmdRemove deletes a service, or marks it as to be deleted: delete NAME [mark].
func (w *world) cmdRemove(ts *testscript.TestScript, args []string) {
	s := w.service(ts, args[0]).Clone().(*object.Service)
	w.store.Write(w.t, func(tx *store.Tx) {
		if len(args) == 1 {
			tx.Delete(s)
			return
		}
		s.PendingDelete = true
		tx.Update(s)
	})
	synctest.Wait()
}

func (w *world) cmdSecret(ts *testscript.TestScript, args []string) {
	s := &object.Secret{}
	s.ID, s.Spec.Name, s.Spec.Data = args[0], args[0], []byte(args[1])
	w.store.Write(w.t, func(tx *store.Tx) { tx.Create(s) })
}

// amend sets one thing in a spec.
func (w *world) amend(ts *testscript.TestScript, spec *swarm.ServiceSpec, arg string) {
	k, v, _ := strings.Cut(arg, "=")
	number := func() uint64 {
		n, err := strconv.ParseUint(v, 10, 64)
		ts.Check(err)
		return n
	}
	duration := func() time.Duration {
		d, err := time.ParseDuration(v)
		ts.Check(err)
		return d
	}
	t := &spec.TaskTemplate
	if t.Placement == nil {
		t.Placement = &swarm.Placement{}
	}
	if t.RestartPolicy == nil {
		t.RestartPolicy = &swarm.RestartPolicy{}
	}
	updates := func() *swarm.UpdateConfig {
		if spec.UpdateConfig == nil {
			spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1}
		}
		return spec.UpdateConfig
	}
	reservations := func() *swarm.Resources {
		if t.Resources == nil {
			t.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{}}
		}
		return t.Resources.Reservations
	}
	switch k {
	case "replicas":
		spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(number())}
	case "mode":
		spec.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
		if v == "global-job" {
			spec.Mode = swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
		}
	case "completions":
		spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{TotalCompletions: new(number())}}
	case "concurrent":
		spec.Mode.ReplicatedJob.MaxConcurrent = new(number())
	case "label":
		key, value, _ := strings.Cut(v, "=")
		spec.Labels[key] = value
	case "unlabel":
		delete(spec.Labels, v)
	case "image":
		t.ContainerSpec.Image = v
	case "volume":
		spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: v, Target: "/data"}}
	case "bind":
		t.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: v, Target: "/data"}}
	case "mount-rm":
		t.ContainerSpec.Mounts = nil
	case "swarm-volume":
		options := &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: object.VolumeDriver}}
		t.ContainerSpec.Mounts = append(t.ContainerSpec.Mounts, mount.Mount{Type: mount.TypeVolume, Source: v, Target: "/" + v, VolumeOptions: options})
	case "secret":
		t.ContainerSpec.Secrets = append(t.ContainerSpec.Secrets, &swarm.SecretReference{SecretID: v, SecretName: v})
	case "port", "hostport":
		published, target, _ := strings.Cut(v, ":")
		p := swarm.PortConfig{}
		n, err := strconv.ParseUint(published, 10, 16)
		ts.Check(err)
		p.PublishedPort = uint32(n)
		n, err = strconv.ParseUint(target, 10, 16)
		ts.Check(err)
		p.TargetPort = uint32(n)
		if k == "hostport" {
			p.PublishMode = swarm.PortConfigPublishModeHost
		}
		spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{p}}
	case "network":
		t.Networks = networksOf(v)
	case "constraint":
		t.Placement.Constraints = append(t.Placement.Constraints, v)
	case "constraint-rm":
		t.Placement.Constraints = nil
	case "spread":
		t.Placement.Preferences = append(t.Placement.Preferences, swarm.PlacementPreference{Spread: &swarm.SpreadOver{SpreadDescriptor: v}})
	case "max":
		t.Placement.MaxReplicas = number()
	case "cpu":
		reservations().NanoCPUs = int64(number()) * 1e9
	case "memory":
		n, err := units.RAMInBytes(v)
		ts.Check(err)
		reservations().MemoryBytes = n
	case "restart":
		t.RestartPolicy.Condition = swarm.RestartPolicyCondition(v)
	case "delay":
		t.RestartPolicy.Delay = new(duration())
	case "attempts":
		t.RestartPolicy.MaxAttempts = new(number())
	case "window":
		t.RestartPolicy.Window = new(duration())
	case "parallelism":
		updates().Parallelism = number()
	case "update-delay":
		updates().Delay = duration()
	case "order":
		updates().Order = swarm.UpdateOrder(v)
	case "action":
		updates().FailureAction = swarm.FailureAction(v)
	case "force":
		t.ForceUpdate++
	default:
		ts.Fatalf("unknown part of a service: %q", arg)
	}
}
