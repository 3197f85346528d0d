package store_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// wide is a secret with labels, long a service with arguments.
func wide(id string, labels int) *object.Secret {
	s := secret(id, "wide"+id)
	s.Spec.Labels = map[string]string{}
	for i := range labels {
		s.Spec.Labels[fmt.Sprint(i)] = ""
	}
	return s
}

func long(id string, args int) *object.Service {
	s := new(object.Service)
	s.ID, s.Spec = id, spec("long"+id, "image")
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Args: make([]string, args)}
	return s
}

func heavy(id string, bytes int) *object.Secret {
	s := secret(id, "heavy"+id)
	s.Spec.Data = make([]byte, bytes)
	return s
}

// TestEncode_RefusesWhatCannotBeApplied: what is refused is what a member could not
// apply, and the rest is applied, saved and restored.
func TestEncode_RefusesWhatCannotBeApplied(t *testing.T) {
	latin := secret("1", "latin")
	latin.Spec.Labels = map[string]string{"a": "\xe4"}
	for _, tt := range []struct {
		object object.Object
		text   string
	}{
		{wide("1", 4096), ""},
		{wide("1", 4097), "secret wide1 cannot be stored: more than 4096 entries in one map"},
		{long("1", 65536), ""},
		{long("1", 65537), "service long1 cannot be stored: more than 65536 entries in one list"},
		{latin, "secret latin cannot be stored: text that is not UTF-8"},
		{heavy("1", store.MaxCommand-1200), ""},
		{heavy("1", store.MaxCommand-800), "secret heavy1 cannot be stored: it has "},
		{&object.Task{ID: "\xff"}, "task ? cannot be stored: text that is not UTF-8"},
	} {
		tx := store.Begin(store.New().Snapshot())
		tx.Create(secret("2", "good"))
		tx.Create(tt.object)
		command, err := tx.Encode(time.Now())
		if tt.text == "" {
			if err != nil {
				t.Errorf("refused: %v", err)
				continue
			}
			keeps(t, command)
			continue
		}
		if !errdefs.IsInvalidArgument(err) || !strings.HasPrefix(err.Error(), tt.text) {
			t.Errorf("got %v, want %q", err, tt.text)
		}
	}
	tx := store.Begin(store.New().Snapshot())
	tx.Create(heavy("1", store.MaxCommand/2))
	tx.Create(heavy("2", store.MaxCommand/2+1))
	if _, err := tx.Encode(time.Unix(1, 0)); !errdefs.IsInvalidArgument(err) || !strings.HasPrefix(err.Error(), "secret heavy2 cannot be stored: the change has ") {
		t.Errorf("two that are too large together: %v", err)
	}
}

// keeps applies a command to an empty store, and restores what that saves.
func keeps(t *testing.T, command []byte) {
	t.Helper()
	db, again := store.New(), store.New()
	if err := db.Apply(1<<60, command); err != nil {
		t.Errorf("accepted, and not applied: %v", err)
		return
	}
	if err := again.Restore(bytes.NewReader(save(t, db.Snapshot()))); err != nil {
		t.Errorf("accepted, and not restored: %v", err)
	}
}

// TestApply_RefusesWhatWasNotChecked: a log may hold what no member can decode. It is
// passed over by all of them.
func TestApply_RefusesWhatWasNotChecked(t *testing.T) {
	db := store.New()
	for i, o := range []object.Object{wide("1", 4097), long("1", 65537), &object.Task{ID: "\xff"}} {
		before := save(t, db.Snapshot())
		if err := db.Apply(uint64(i+1), storetest.Unchecked(t, o)); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%s: %v", o.Kind(), err)
		}
		if !bytes.Equal(before, save(t, db.Snapshot())) {
			t.Errorf("%s: changed the state", o.Kind())
		}
	}
	if err := db.Apply(9, storetest.Unchecked(t, wide("1", 4096))); err != nil {
		t.Errorf("refused what is good: %v", err)
	}
}

// TestEncode_AcceptsOnlyWhatAllApply tries objects around every limit.
func TestEncode_AcceptsOnlyWhatAllApply(t *testing.T) {
	r := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 1))
	near := func(limit int) int { return max(0, limit-2+r.IntN(4)) }
	accepted, refused := 0, 0
	for range 60 {
		tx := store.Begin(store.New().Snapshot())
		for i := range 1 + r.IntN(3) {
			id := fmt.Sprint(i)
			switch r.IntN(5) {
			case 0:
				tx.Create(wide(id, near(4096)))
			case 1:
				tx.Create(long(id, near(65536)))
			case 2:
				tx.Create(heavy(id, near(store.MaxCommand-1<<10-80+r.IntN(60))))
			case 3:
				s := secret(id, "text"+id)
				s.Spec.Labels = map[string]string{"a": string([]byte{byte(r.IntN(256))})}
				tx.Create(s)
			default:
				tx.Create(&object.Task{ID: id, Slot: r.Int()})
			}
		}
		command, err := tx.Encode(time.Now())
		if err != nil {
			refused++
			continue
		}
		accepted++
		keeps(t, command)
	}
	if accepted == 0 || refused == 0 {
		t.Errorf("accepted %d, refused %d", accepted, refused)
	}
}
