package volumes

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/backupspec"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/storetest"
)

// backedUp returns the pass at noon of a swarm, with the volume pg on a. Its last backup
// was due, and made, at 03:00.
func backedUp(t *testing.T, change func(*object.Volume)) (*pass, *object.Volume) {
	t.Helper()
	v := &object.Volume{ID: "id", Name: "pg", Home: "a", Epoch: 1, Target: "offsite", Options: map[string]string{"backup": "offsite"}}
	v.Backup = object.BackupStatus{Since: ago(900 * time.Hour), Tried: ago(9 * time.Hour), Last: &object.Backup{ID: "last", Size: 1e6}}
	change(v)
	secret := new(object.Secret)
	secret.ID, secret.Spec.Name = "secret", "offsite"
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm"}) })
	s.Write(t, func(tx *store.Tx) {
		tx.Create(new(world).node("a"))
		tx.Create(secret)
		tx.Create(v)
	})
	d := newDisks()
	d.put("a", nodeInventory{Inventory: (&world{disks: "a:home/1"}).inventory("a")})
	r := newPass(s.Snapshot(), d, noon)
	return r, r.byID["id"]
}

func TestBackupSteps_AreDue(t *testing.T) {
	verified := func(d time.Duration, snapshot, failure string) func(*object.Volume) {
		return func(v *object.Volume) {
			v.Backup.Verified = &object.Verification{Snapshot: snapshot, Ended: ago(d), Error: failure}
		}
	}
	froze := func(d time.Duration, failures int) func(*object.Volume) {
		return func(v *object.Volume) {
			v.Options["schedule"], v.Options["verify_every"] = "* * * * *", "never"
			v.Backup.Tried, v.Backup.Failures, v.Backup.Error = ago(d), failures, "the snapshot took too long: raise max_pause"
		}
	}
	damaged := func(d time.Duration) func(*object.Volume) {
		return func(v *object.Volume) { v.Backup.Damage, v.Backup.DamageFound = "a pack has changed", ago(d) }
	}
	unmended := func(d time.Duration, failures int) func(*object.Volume) {
		return func(v *object.Volume) {
			v.Backup.Damage, v.Backup.Error = "it could not be mended", "it could not be mended"
			v.Backup.Tried, v.Backup.Failures = ago(d), failures
		}
	}
	for name, c := range map[string]struct {
		change func(*object.Volume)
		want   action
	}{
		"never verified":                {change: func(*object.Volume) {}, want: verify},
		"verified six days ago":         {change: verified(6*24*time.Hour, "older", "")},
		"verified a week ago":           {change: verified(7*24*time.Hour, "older", ""), want: verify},
		"this backup was rejected":      {change: verified(2*time.Hour, "last", "broken")},
		"an older backup was rejected":  {change: verified(2*time.Hour, "older", "broken"), want: verify},
		"damage was just found":         {change: damaged(time.Minute)},
		"damage waits to be mended":     {change: damaged(time.Hour), want: backup},
		"a mend has failed once":        {change: unmended(20*time.Minute, 1), want: backup},
		"a mend has failed three times": {change: unmended(50*time.Minute, 3)},
		"frozen too long once":          {change: froze(20*time.Minute, 1), want: backup},
		"frozen too long three times":   {change: froze(50*time.Minute, 3)},
		"frozen too long for a year":    {change: froze(8*time.Hour, 1000), want: backup},
	} {
		r, v := backedUp(t, c.change)
		var got action
		for _, s := range r.backups.backupSteps(v) {
			got += s.action
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAdmits_ABackupBesideDumpsThatHang(t *testing.T) {
	r, v := backedUp(t, func(v *object.Volume) { v.Options["dump"] = "sleep 1d" })
	for age, want := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		k := &controller{jobs: map[step]*job{}}
		for _, id := range []string{"one", "two"} {
			k.jobs[step{action: backup, ref: volumerpc.Ref{ID: id}, node: "a"}] = &job{v: v, began: noon.Add(-age)}
		}
		if got := k.admits(r, step{action: backup, ref: refOf(v), node: "a"}); got != want {
			t.Errorf("after %v: got %v", age, got)
		}
	}
}

// replying is a node that gives one answer to backups and verifications.
type replying struct {
	volumerpc.Nodes
	made  *object.Backup
	err   error
	asked volumerpc.BackupRequest
	// has is what the target lists. If it is nil, that is what the record names.
	has []object.Backup
}

func (n *replying) Backups(context.Context, string, volumerpc.Repository) ([]object.Backup, error) {
	return n.has, nil
}

func (n *replying) Backup(_ context.Context, _ string, req volumerpc.BackupRequest) (*object.Backup, error) {
	n.asked = req
	return n.made, n.err
}

func (n *replying) Verify(context.Context, string, volumerpc.RestoreTest) (volumerpc.Proof, error) {
	return volumerpc.Proof{Backup: *n.made}, n.err
}

func (n *replying) perform(t *testing.T, r *pass, v *object.Volume, a action) *replying {
	t.Helper()
	if n.has == nil {
		for _, b := range []*object.Backup{v.Backup.Proved, v.Backup.Last, n.made} {
			if b != nil {
				n.has = append(n.has, *b)
			}
		}
	}
	j := &job{step: step{action: a, ref: refOf(v), node: "a"}, nodes: n, snap: r.snap, v: object.Copy(v)}
	e, _ := j.perform(t.Context())
	e(v, noon)
	return n
}

func TestDamage_StaysUntilABackupIsWhole(t *testing.T) {
	r, v := backedUp(t, func(*object.Volume) {})
	b := &v.Backup
	(&replying{made: &object.Backup{ID: "last", Series: "id", Proved: 1}}).perform(t, r, v, verify)
	if n := (&replying{err: errors.New("the target is away")}).perform(t, r, v, backup); n.asked.Proved != "last" {
		t.Fatalf("the proved backup is not spared: %+v", n.asked)
	}
	damage := errkind.Errorf(errdefs.ErrDataLoss, "a pack has changed")
	(&replying{made: &object.Backup{ID: "last", Flaw: object.FlawDamaged}, err: damage}).perform(t, r, v, verify)
	(&replying{err: errors.New("the target is away")}).perform(t, r, v, backup)
	(&replying{made: &object.Backup{ID: "of a node that cannot mend", Size: 1e6}}).perform(t, r, v, backup)
	if b.Damage == "" || b.Proved != nil {
		t.Fatalf("got %+v", b)
	}
	n := (&replying{made: &object.Backup{ID: "whole", Series: "id", Size: 1e6}}).perform(t, r, v, backup)
	if !n.asked.Mend || n.asked.Keep == (backupspec.Keep{}) || b.Damage != "" || b.Error != "" {
		t.Fatalf("got %+v after %+v", b, n.asked)
	}
}

func TestGone_IsSetUntilTheBackupsAreBack(t *testing.T) {
	last := object.Backup{ID: "last", Series: "id", Taken: 1, Size: 1e6, Proved: 1}
	for _, finder := range []action{backup, verify} {
		r, v := backedUp(t, func(v *object.Volume) { v.Backup.Last, v.Backup.Proved = new(last), new(last) })
		b, anew := &v.Backup, object.Backup{ID: "anew", Series: "id", Taken: 2, Size: 1e6}
		if finder == verify {
			(&replying{made: &object.Backup{}, err: errors.New("there is no repository"), has: []object.Backup{}}).perform(t, r, v, verify)
			if steps := r.backups.backupSteps(v); b.Gone == nil || len(steps) != 1 || steps[0].action != backup {
				t.Fatalf("got %+v, and the steps %+v", b, steps)
			}
		}
		(&replying{made: &anew, has: []object.Backup{}}).perform(t, r, v, backup)
		(&replying{made: &anew, has: []object.Backup{anew}}).perform(t, r, v, backup)
		if b.Gone == nil || b.Gone.ID != "last" || b.Proved != nil || b.Last.ID != "anew" || b.Error != "" {
			t.Fatalf("after a %s: got %+v", finder, b)
		}
		(&replying{made: &anew, has: []object.Backup{last}}).perform(t, r, v, backup)
		if b.Gone != nil || b.Proved == nil {
			t.Fatalf("they are back: got %+v", b)
		}
	}
}

func TestBackup_IsNoFailureWhileTheHomeIsUnconfirmed(t *testing.T) {
	r, v := backedUp(t, func(*object.Volume) {})
	j := &job{step: step{action: backup, ref: refOf(v), node: "a"}, nodes: &replying{err: volumerpc.ErrUnconfirmed}, snap: r.snap, v: v}
	if e, err := j.perform(t.Context()); e != nil || err == nil {
		t.Errorf("the record changes: %t, and the error is %v", e != nil, err)
	}
}

func TestDamage_ThatIsNotMendedStays(t *testing.T) {
	r, v := backedUp(t, func(v *object.Volume) { v.Backup.Damage, v.Backup.DamageFound = "a pack has changed", 1 })
	whole := object.Backup{ID: "whole", Series: "id", Size: 1e6}
	(&replying{made: &whole, err: errkind.Errorf(errdefs.ErrDataLoss, "it could not be mended")}).perform(t, r, v, backup)
	(&replying{made: &whole}).perform(t, r, v, verify)
	if b := v.Backup; b.Last.ID != "whole" || b.Damage != "it could not be mended" || b.DamageFound != 1 {
		t.Fatalf("got %+v", b)
	}
}

func TestBackup_ItsErrorHasTheNameOfTheNode(t *testing.T) {
	r, v := backedUp(t, func(*object.Volume) {})
	home, _ := r.snap.Nodes.Get("a")
	home.Description.Hostname = "wrk1"
	(&replying{err: errors.New("no connection to node a: EOF")}).perform(t, r, v, backup)
	if v.Backup.Error != "no connection to node wrk1: EOF" {
		t.Errorf("got %q", v.Backup.Error)
	}
}

func TestBackupSteps_AScheduledDumpWaitsForItsTask(t *testing.T) {
	for name, c := range map[string]struct {
		ran         time.Duration
		asked, want bool
	}{
		"the task has just started": {ran: time.Second},
		"it has run for a while":    {ran: time.Minute, want: true},
		"a user asks":               {ran: time.Second, asked: true, want: true},
	} {
		pg := object.Volume{Target: "offsite", Options: map[string]string{"backup": "offsite", "dump": "pg_dump"}}
		pg.Backup.Since = ago(48 * time.Hour)
		if c.asked {
			pg.Backup.Asked = 1
		}
		r := twoVolumes{pg: pg, ran: c.ran}.settle(t)
		if steps := r.backups.backupSteps(r.byID["id"]); len(steps) > 0 != c.want {
			t.Errorf("%s: got %v", name, steps)
		}
	}
}

func TestRefresh_ACopyStaysNewerThanAnEarlierBackupWhenTheClockIsSetBack(t *testing.T) {
	for name, c := range map[string]struct {
		// before is the ID of the last backup when the sync began.
		before    string
		wantOlder bool
	}{
		"the backup came first":       {before: "last", wantOlder: true},
		"it was made during the sync": {before: "earlier"},
	} {
		v := &object.Volume{Backup: object.BackupStatus{Last: &object.Backup{ID: "last", Taken: ago(-time.Hour)}}}
		keepBackupOlder(v, &object.Backup{ID: c.before}, ago(0))
		if isOlder := v.Backup.Last.Taken < ago(0); isOlder != c.wantOlder {
			t.Errorf("%s: the backup counts as older: %t", name, isOlder)
		}
	}
}
