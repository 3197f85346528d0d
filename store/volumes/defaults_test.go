package volumes_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
	"skep/store/volumes"
)

func optionsOrNone(text string) map[string]string {
	if text == "" {
		return nil
	}
	return optionsOf(text)
}

func TestOptionsOf_OwnOptionsWinOverDefaults(t *testing.T) {
	for _, c := range []struct{ defaults, own, want string }{
		{own: "every=1m", want: "2 copies every 1m0s"},
		{own: "failover=auto", want: "2 copies every 5m0s, fails over within 10m0s"},
		{own: "failover=manual", want: "1 copies every 5m0s"},
		{defaults: "failover=auto;every=1m", want: "2 copies every 1m0s, fails over within 2m0s"},
		{defaults: "failover=auto;every=1m;max_loss=1h", own: "copies=1", want: "1 copies every 5m0s"},
		{defaults: "failover=auto;copies=3", own: "failover=manual", want: "3 copies every 5m0s"},
		{defaults: "copies=1", own: "every=1m", want: "2 copies every 1m0s"},
		{defaults: "failover=auto;max_loss=10m", own: "every=1h", want: "2 copies every 1h0m0s, fails over within 2h0m0s"},
		{defaults: "every=1h", own: "failover=auto;max_loss=10m", want: "2 copies every 5m0s, fails over within 10m0s"},
	} {
		o := volumes.OptionsOf(&object.Volume{Inherited: optionsOrNone(c.defaults), Options: optionsOrNone(c.own)})
		got := fmt.Sprintf("%d copies every %s", o.Copies, o.Every)
		if o.Failover {
			got += fmt.Sprint(", fails over within ", o.MaxLoss)
		}
		if got != c.want {
			t.Errorf("%q over %q: got %s, want %s", c.own, c.defaults, got, c.want)
		}
	}
}

func withDefaults(t *testing.T, defaults string) *storetest.Local {
	t.Helper()
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	s.Write(t, func(tx *store.Tx) {
		c := object.Copy(tx.Base().Cluster())
		c.VolumeDefaults = optionsOrNone(defaults)
		tx.Update(c)
	})
	return s
}

func TestCheckOptions_CountsOnDefaultsButIsNeverRefusedByThem(t *testing.T) {
	for _, c := range []struct{ defaults, own, refusal string }{
		{own: "dump=pg_dumpall", refusal: "needs the option backup"},
		{defaults: "backup=offsite", own: "dump=pg_dumpall"},
		{defaults: "failover=auto", own: "max_loss=1h"},
		{defaults: "failover=auto;every=1m", own: "copies=1"},
		{defaults: "every=1h", own: "failover=auto;max_loss=10m"},
		{defaults: "copies=3", own: "copies=1;failover=auto", refusal: "needs copies: 2"},
	} {
		e, _ := volumes.Create("pg", nil)
		if err := e.SetOptions(optionsOf(c.own)); err != nil {
			t.Fatal(err)
		}
		err := e.CheckOptions(withDefaults(t, c.defaults).Snapshot())
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%q over %q: got %v, want %q", c.own, c.defaults, err, c.refusal)
		}
	}
}

func TestApplyDefaults_SkipsTheVolumesOfSlots(t *testing.T) {
	for _, c := range []struct {
		source, own string
		replicas    uint64
		target      string
		copied      bool
	}{
		{source: "pg", replicas: 1, target: "offsite", copied: true},
		{source: "pg", replicas: 1, own: "backup=mine;copies=1", target: "mine"},
		{source: "pg.{{.Task.Slot}}", replicas: 1},
		{source: "db_anon.data.{{.Task.Slot}}", replicas: 1, target: "offsite", copied: true},
		{source: "db_anon.data.{{.Task.Slot}}", replicas: 2},
	} {
		s := withDefaults(t, "backup=offsite")
		v := &object.Volume{
			ID: "id", Name: strings.ReplaceAll(c.source, "{{.Task.Slot}}", "1"), Options: optionsOrNone(c.own),
			Defaults: object.VolumeDefaults{New: true, DataSince: 1},
		}
		v.Target = v.Options["backup"]
		svc := &object.Service{}
		svc.ID, svc.Spec.Name = "db", "db"
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &c.replicas}
		svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: c.source, Target: "/data"}}}
		s.Write(t, func(tx *store.Tx) {
			tx.Create(object.Copy(v))
			tx.Create(svc)
		})
		usage := volumes.NewUsage(s.Snapshot())
		usage.ApplyDefaults(v)
		if copied := usage.Protection(v).DefaultCopy; v.Target != c.target || copied != c.copied {
			t.Errorf("%+v: the target is %q, and it is copied: %t", c, v.Target, copied)
		}
	}
}
