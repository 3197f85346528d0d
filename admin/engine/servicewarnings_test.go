package engine_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine"
	"skep/admin/engine/hostapi"
	"skep/store"
	"skep/store/ident"
	"skep/store/labelspec"
	"skep/store/object"
)

func warnsOf(t *testing.T, reply, text string) {
	t.Helper()
	if !strings.Contains(reply, text) {
		t.Errorf("want %q in %s", text, reply)
	}
}

func silentOn(t *testing.T, reply, text string) {
	t.Helper()
	if strings.Contains(reply, text) {
		t.Errorf("want no %q in %s", text, reply)
	}
}

// create returns the reply to the creation of a service.
func (w *volumeSwarm) create(spec swarm.ServiceSpec) string {
	w.t.Helper()
	return w.do("POST /services/create", spec, "")
}

func (w *volumeSwarm) stored(name string) *object.Service {
	w.t.Helper()
	o, err := w.m.store.Snapshot().Services.Find(name)
	if err != nil {
		w.t.Fatal(err)
	}
	return o
}

// revert returns the reply to the rollback of a service.
func (w *volumeSwarm) revert(name string) string {
	w.t.Helper()
	o := w.stored(name)
	return w.do(fmt.Sprintf("POST /services/%s/update?rollback=previous&version=%d", o.ID, o.Version.Index), o.Spec, "")
}

func plainJob(name string) swarm.ServiceSpec {
	spec := withMounts(name, 1)
	spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
	return spec
}

func TestTraps_AnUpdateSaysThatItRunsAJobAgain(t *testing.T) {
	const again = "from the beginning"
	w := newVolumeSwarm(t)
	job := plainJob("mail")
	silentOn(t, w.create(job), again)
	warnsOf(t, w.update(job), again)
	job.Mode.ReplicatedJob.TotalCompletions = new(uint64(2))
	warnsOf(t, w.update(job), again)
	warnsOf(t, w.revert("mail"), again)
	job.TaskTemplate.ForceUpdate++
	silentOn(t, w.update(job), again)
	job.Labels = map[string]string{labelspec.Cron: "@daily"}
	silentOn(t, w.update(job), again)
	job.Labels = nil
	silentOn(t, w.update(job), again)
	job.Mode.ReplicatedJob.TotalCompletions = new(uint64(0))
	silentOn(t, w.update(job), again)
}

func TestTraps_AJobWithoutALimitOfAttemptsIsNamed(t *testing.T) {
	const endless = "retried forever"
	w := newVolumeSwarm(t)
	silentOn(t, w.create(withMounts("web", 1)), endless)
	job := plainJob("mail")
	warnsOf(t, w.create(job), endless)
	job.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{MaxAttempts: new(uint64(0))}
	warnsOf(t, w.update(job), endless)
	job.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{MaxAttempts: new(uint64(2))}
	silentOn(t, w.update(job), endless)
	job.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	silentOn(t, w.update(job), endless)
}

func TestTraps_ANewImageMayStartBeforeItsMigration(t *testing.T) {
	w := newVolumeSwarm(t)
	w.create(plainJob("migrate"))
	w.create(withMounts("db", 1))
	web := withMounts("web", 1)
	web.Labels = map[string]string{labelspec.After: "db,migrate"}
	w.create(web)
	web.TaskTemplate.ForceUpdate++
	silentOn(t, w.update(web), "waits for job")
	web.TaskTemplate.ContainerSpec.Image = "127.0.0.1:1/next"
	reply := w.update(web)
	warnsOf(t, reply, "waits for job migrate")
	silentOn(t, reply, "waits for job db")
}

func TestTraps_ADatabaseKeepsItsPassword(t *testing.T) {
	const keeps = "keeps its current password"
	w := newVolumeSwarm(t)
	secret := func(name string) []*swarm.SecretReference {
		w.do("POST /secrets/create", `{"Name":"`+name+`","Data":"eAo="}`, "")
		o, err := w.m.store.Snapshot().Secrets.Find(name)
		if err != nil {
			t.Fatal(err)
		}
		return []*swarm.SecretReference{{SecretID: o.ID, SecretName: name, File: &swarm.SecretReferenceFileTarget{Name: "pw", UID: "0", GID: "0"}}}
	}
	db := withMounts("db", 1, swarmMount("pg"))
	c := db.TaskTemplate.ContainerSpec
	c.Env = []string{"MYSQL_ROOT_PASSWORD=hunter1", "POSTGRES_PASSWORD_FILE=/run/secrets/pw"}
	c.Secrets = secret("first")
	silentOn(t, w.create(db), keeps)
	silentOn(t, w.update(db), keeps)
	c.Secrets = secret("second")
	warnsOf(t, w.update(db), keeps)
	c.Env[0] = "MYSQL_ROOT_PASSWORD=hunter2"
	reply := w.update(db)
	warnsOf(t, reply, keeps)
	silentOn(t, reply, "hunter")
	c.Env[0] = "MYSQL_ROOT_PASSWORD=hunter3"
	c.Mounts = nil
	silentOn(t, w.update(db), keeps)
}

func TestTraps_AReleaseSaysThatADatabaseKeepsItsPassword(t *testing.T) {
	w := newReleaseSwarm(t)
	deploy := func(version, password string) string {
		req := withKey(version, password)
		c := req.Services[0].TaskTemplate.ContainerSpec
		c.Secrets[0].File.Name = "/pw"
		c.Env = []string{"POSTGRES_PASSWORD_FILE=/pw"}
		c.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "pg", Target: "/data"}}
		return strings.Join(w.request("releases", req).Warnings, "\n")
	}
	deploy("1", "old")
	silentOn(t, deploy("2", "old"), "keeps its current password")
	warnsOf(t, deploy("2", "new"), "keeps its current password")
}

func TestTraps_AMisspeltConstraintIsNamed(t *testing.T) {
	w := newVolumeSwarm(t)
	spec := withMounts("web", 1)
	spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"Node.Role == worker", "node.ip==10.0.0.0/8", "node.labels.zone!=a", "engine.labels.a==b"}}
	silentOn(t, w.create(spec), "no attribute")
	spec.TaskTemplate.Placement.Constraints = []string{"node.label.zone != a"}
	warnsOf(t, w.update(spec), "no attribute node.label.zone,")
}

func TestTraps_ReadOnlyDoesNotCoverLaterMounts(t *testing.T) {
	w := newVolumeSwarm(t)
	for name, tt := range map[string]struct {
		source      string
		propagation mount.Propagation
		warns       bool
	}{
		"root":    {source: "/", warns: true},
		"private": {source: "/", propagation: mount.PropagationRPrivate},
		"slave":   {source: "/mnt", propagation: mount.PropagationRSlave, warns: true},
		"plain":   {source: "/mnt"},
	} {
		m := mount.Mount{Type: mount.TypeBind, Source: tt.source, ReadOnly: true, BindOptions: &mount.BindOptions{Propagation: tt.propagation}}
		if reply := w.create(withMounts(name, 1, m)); strings.Contains(reply, "later") != tt.warns {
			t.Errorf("%s: %s", name, reply)
		}
	}
}

// ofRichImage are containers whose image has a health check, and declares the volumes /data0 and /rows.
type ofRichImage struct{ hostapi.Containers }

func (ofRichImage) Inspect(context.Context, string, bool) (container.InspectResponse, error) {
	return container.InspectResponse{
		State: &container.State{Health: &container.Health{Status: container.Healthy}},
		Mounts: []container.MountPoint{
			{Type: mount.TypeVolume, Name: "named", Destination: "/data0", RW: true},
			{Type: mount.TypeVolume, Name: "4f2c81d0", Destination: "/rows", RW: true},
		},
	}, nil
}

// runHere gives a service a task that runs on the manager.
func (w *volumeSwarm) runHere(name string) {
	w.t.Helper()
	svc := w.stored(name)
	w.m.store.Write(w.t, func(tx *store.Tx) {
		tx.Create(&object.Task{
			ID: ident.NewID(), ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1, NodeID: w.m.nodeID, DesiredState: swarm.TaskStateRunning,
			Status: swarm.TaskStatus{State: swarm.TaskStateRunning, ContainerStatus: &swarm.ContainerStatus{ContainerID: "c"}},
		})
	})
}

func TestTraps_AnUpdateKnowsWhatTheImageDeclares(t *testing.T) {
	w := newVolumeSwarm(t, func(c *engine.Config) { c.Containers = ofRichImage{c.Containers} })
	db := withMounts("db", 1, swarmMount("named", "shared=true"))
	db.Labels = map[string]string{labelspec.Health: labelspec.HealthReport}
	w.create(db)
	w.runHere("db")
	silentOn(t, w.update(db), "anonymous")
	db.TaskTemplate.ForceUpdate++
	reply := w.update(db)
	warnsOf(t, reply, "unhealthy")
	silentOn(t, reply, "anonymous") // the node hands it on
	db.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname!=wrk1"}}
	silentOn(t, w.update(db), "anonymous")
	db.TaskTemplate.Placement.Constraints = []string{"node.hostname==wrk1"}
	warnsOf(t, w.update(db), "anonymous volume 4f2c81d0")
	db.TaskTemplate.Placement = nil
	db.Mode.Replicated.Replicas = new(uint64(0))
	reply = w.update(db)
	warnsOf(t, reply, "anonymous volume 4f2c81d0")
	silentOn(t, reply, "anonymous volume named")
	silentOn(t, reply, "unhealthy")
}

func TestTraps_AWorkerSaysThatItCannotAskAboutANewVolume(t *testing.T) {
	n := newNodeWith(t, func(c *engine.Config) {
		c.VolumesElsewhere = func(context.Context, []string) ([]string, error) { return nil, context.DeadlineExceeded }
	})
	_, reply := n.call(t, "POST /containers/create", `{"Image":"base","HostConfig":{"Binds":["pg:/data"]}}`)
	warnsOf(t, reply, "new, empty volume")
	n.call(t, "POST /volumes/create", `{"Name":"own"}`)
	_, reply = n.call(t, "POST /containers/create", `{"Image":"base","HostConfig":{"Binds":["own:/data"]}}`)
	warnsOf(t, reply, `"Warnings":[]`)
}

func TestTraps_AnUpdateOfReplicasKnowsTheirImagesHealthCheck(t *testing.T) {
	w := newVolumeSwarm(t, func(c *engine.Config) { c.Containers = ofRichImage{c.Containers} })
	for name, mode := range map[string]swarm.ServiceMode{
		"web":   {Replicated: &swarm.ReplicatedService{Replicas: new(uint64(2))}},
		"agent": {Global: &swarm.GlobalService{}},
	} {
		spec := withMounts(name, 2)
		spec.Mode, spec.Labels = mode, map[string]string{labelspec.Health: labelspec.HealthReport}
		w.create(spec)
		w.runHere(name)
		w.runHere(name)
		spec.TaskTemplate.ForceUpdate++
		reply := w.update(spec)
		warnsOf(t, reply, "unhealthy")
		silentOn(t, reply, "anonymous")
	}
}
