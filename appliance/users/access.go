package users

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"skep/admin"
	"skep/admin/config"
	"skep/store/durable"
)

// Every node checks the client certificates of the users who call its API, and must refuse a revoked user even if it
// was away when that happened. The leader therefore sends each node a [View]: the authorities to trust, and the
// revocations. The node enforces the view on its listeners, and saves it in a record on its disk, so that it can
// admit an admin while it is locked or has no leader.
//
// This file has that state. access_loop.go keeps it current, and access_admit.go decides on each request. A node that
// has lost its record, or cannot read it, is blind, and admits only admins until the leader has answered.

// sealDomain is the sealing domain of a node's record.
const sealDomain = "users/access"

// AccessConfig holds what [Access] needs while the node is locked, too.
type AccessConfig struct {
	// Path is the file of the record, and Keys seal it.
	Path string
	Keys admin.Sealer
	// Blind is set if the file is out of reach, as on a locked data partition.
	Blind bool
	// Encrypted is set if it will be out of reach after each boot.
	Encrypted bool
	// OnTrial reports whether the file of the last [Access.SetFile] may still be taken back.
	OnTrial func() bool
	Revoked *Revocations
	List    *List
	// Enforce makes the listeners follow a view. After an error it is called again.
	Enforce func(context.Context, View) error
	// Public returns the public addresses of managers, by node ID. It may be nil.
	Public func(context.Context) map[string]string
	Logger *slog.Logger
}

// Membership connects [Access] to the node's swarm.
type Membership interface {
	Swarm
	NodeID() string
	// SwarmID is empty while the node is in no swarm.
	SwarmID() string
	// Session returns the number of sessions so far, and whether a leader seems to be within reach.
	Session() (count uint64, reachable bool)
	// Ask calls [Reply] on the leader.
	Ask(context.Context, *Question) (*Answer, error)
}

// record is what a node keeps on its disk. Its maps and slices are never changed.
type record struct {
	// Swarm is the ID of the swarm that the other fields are about.
	Swarm string
	// View is the leader's last view.
	View View
	// Told has every revocation that this swarm has ever had. It outlasts leaving, because a restore
	// on this machine may bring an earlier state of the same swarm.
	Told map[string]int64
	// File describes the node file as it was when this manager last stored its settings in the swarm.
	File sectionMark
	// Demoted is set on a worker that has been a manager.
	Demoted *demotion `json:",omitempty"`
	// Leaver is set while the node is being told to leave.
	Leaver *leaver `json:",omitempty"`
	// Caretaker is set only between leaving a swarm and the first view of the next.
	Caretaker *caretaker `json:",omitempty"`
}

// Access is a node's knowledge of the swarm's users.
type Access struct {
	cfg AccessConfig
	// member is nil while the node is locked.
	member atomic.Pointer[Membership]
	// file is nil while the node file's section cannot be read.
	file atomic.Pointer[section]
	wake chan struct{}
	// toldUses has the last use of each certificate that the leader was told. Only Run uses it.
	toldUses map[Use]int64

	// changing is held while a record is enforced and saved, and guards the next four fields.
	changing sync.Mutex
	// unsaved and unenforced are set while that step has failed, and is to be retried.
	unsaved, unenforced bool
	// enforced is the view that the listeners were last given.
	enforced View
	// isKept is set once the record has a file. A view without a stamp needs none.
	isKept bool

	mu    sync.Mutex
	state accessState
	// answered is closed and replaced when the leader has answered.
	answered chan struct{}
}

type accessState struct {
	record
	// blind is set while the record is lost or out of reach.
	blind bool
	// refusal is why the listeners do not follow the view.
	refusal error
	// confirmed is when the node sent the last question that the leader has answered. The view has all
	// revocations up to that time.
	confirmed time.Time
	// failing is when the questions began to fail, or zero if the last one was answered.
	failing time.Time
	// wanted asks the loop for a new question: an answer is needed to one that is sent after this time.
	wanted time.Time
	// awaited is the latest deadline of the requests that wait for that answer.
	awaited time.Time
	// tried limits requests to one wait for the leader per session, while the view has no
	// stamp. It is the session count at the last such wait plus one, so zero means never.
	tried uint64
	// claimed are the addresses in the last question that was answered.
	claimed []string
}

// mustAsk reports whether the node admits users only after it has asked the leader. It need not ask in a swarm whose
// format level has no views, or as the only manager.
func (s accessState) mustAsk() bool {
	othersMayChangeView := s.View.Stamp != "" && !s.View.Sole
	return s.blind || othersMayChangeView
}

// OpenAccess reads the node's record, and enforces it. A damaged file is renamed.
func OpenAccess(ctx context.Context, c AccessConfig) (*Access, error) {
	a := &Access{cfg: c, wake: make(chan struct{}, 1), answered: make(chan struct{}), toldUses: map[Use]int64{}}
	a.state.blind = c.Blind
	sealed, err := os.ReadFile(c.Path)
	if errors.Is(err, fs.ErrNotExist) {
		// A record that an earlier start has set aside stays lost until the leader sends a new one.
		if _, err := os.Stat(c.Path + durable.DamagedSuffix); err == nil {
			a.state.blind = true
			a.isKept = true
		}
		return a, nil
	}
	if err == nil {
		a.isKept = true
		if text, openErr := c.Keys.Open(sealDomain, sealed); openErr != nil || json.Unmarshal(text, &a.state.record) != nil {
			a.state = accessState{blind: true}
			_, err = durable.SetAside(c.Path)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the swarm's users: %w", err)
	}
	a.unenforced = true
	a.change(ctx, func(*record) {}) // an empty edit enforces the record as it is
	return a, nil
}

// Attach is called once the node is unlocked, before [Access.Run].
func (a *Access) Attach(m Membership) { a.member.Store(&m) }

// SetFile passes the section of the node file that is in effect.
func (a *Access) SetFile(ctx context.Context, file config.Admin) {
	if s, err := readSection(file); err != nil {
		a.file.Store(nil) // the node reports that as a problem of its file
	} else {
		a.file.Store(&s)
	}
	a.change(ctx, func(*record) {})
}

// keptFile returns the section of the node file, or nil while that file is on trial and may be rolled back. A mistake
// in it must not reach the other managers.
func (a *Access) keptFile() *section {
	file := a.file.Load()
	if a.cfg.OnTrial() || a.file.Load() != file { // the second load notices a file that was replaced meanwhile
		return nil
	}
	return file
}

func (a *Access) current() accessState {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state
}

func (a *Access) set(change func(*accessState)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.state)
}

// change edits the record, enforces its view and saves it, retrying either step if it failed before. The view
// takes effect even if it cannot be saved. settled is false while a step remains to be retried.
func (a *Access) change(ctx context.Context, edit func(*record)) (settled bool) {
	a.changing.Lock()
	defer a.changing.Unlock()
	old := a.current().record
	next := old
	edit(&next)
	view := next.served()
	if next.Caretaker != nil && !a.fileAdmitsUsers() {
		view = next.Caretaker.View
	}
	if next.File.HasClientCA && a.cfg.OnTrial() {
		// The swarm's client CAs may have come from this node's file, and would go once the file on trial is kept.
		// They are left out now, so that an admin who is about to lose access cannot confirm that file.
		view.ClientCAs = nil
	}
	if a.unenforced || !reflect.DeepEqual(a.enforced, view) {
		a.enforced = view
		err := a.cfg.Enforce(ctx, view)
		a.unenforced = err != nil
		a.set(func(s *accessState) { s.refusal = err })
	}
	a.set(func(s *accessState) { s.record = next })
	a.isKept = a.isKept || next.View.Stamp != ""
	differsFromFile := a.unsaved || !reflect.DeepEqual(old, next)
	if a.isKept && differsFromFile {
		text, _ := json.Marshal(next) // cannot fail
		err := durable.ReplaceFile(a.cfg.Path, a.cfg.Keys.Seal(sealDomain, text), 0o600)
		if err != nil && !a.unsaved {
			a.cfg.Logger.WarnContext(ctx, "could not save the swarm's users", "err", err)
		}
		a.unsaved = err != nil
	}
	return !a.unsaved && !a.unenforced
}

// take enforces and saves a view that the leader of swarm has sent.
func (a *Access) take(ctx context.Context, swarm string, v View) {
	_ = a.cfg.Revoked.Add(v.Revoked) // they are in effect even if they cannot be saved now
	a.change(ctx, func(r *record) {
		if r.Swarm != swarm {
			*r = record{Swarm: swarm}
		}
		r.Demoted = r.demotionAfter(v)
		r.View = v
		r.Caretaker = nil
		r.Told = latest(r.Told, v.Revoked)
	})
}

// followSwarm drops the view of a swarm that the node has left, so that the users of that swarm lose their access. It
// returns the ID of the node's present swarm, or "".
func (a *Access) followSwarm(ctx context.Context, m Membership) string {
	swarm, s := m.SwarmID(), a.current()
	if swarm == "" && s.blind {
		a.set(func(s *accessState) { s.blind = false })
	}
	if isInAnother := swarm != "" && swarm != s.Swarm; isInAnother && s.Caretaker != nil {
		a.change(ctx, func(r *record) { r.Caretaker = nil })
	}
	if s.Swarm == swarm && s.Leaver.wasRefused() {
		a.change(ctx, func(r *record) {
			if r.Leaver == s.Leaver { // else there is a new request
				r.Leaver = nil
			}
		})
	}
	if s.Swarm == swarm || s.View.Stamp == "" {
		return swarm
	}
	a.change(ctx, func(r *record) {
		now := m.SwarmID()
		if r.Swarm == now || r.View.Stamp == "" {
			return // the node has joined and got a new view meanwhile, or another call has been here
		}
		if now == "" {
			r.Caretaker = a.caretakerOf(r.served(), r.Leaver)
		}
		if r.Caretaker == nil { // else it may join the same swarm again, and be looked for at the same address
			r.Demoted = nil
		}
		r.View, r.File, r.Leaver = View{}, sectionMark{}, nil
	})
	a.set(func(s *accessState) { s.confirmed, s.tried = time.Time{}, 0 })
	if s.View.Authority != "" {
		a.cfg.List.forget(ctx)
	}
	return swarm
}

// latest merges two sets of revocations, with the later time for each user.
func latest(some, others map[string]int64) map[string]int64 {
	all := map[string]int64{}
	maps.Copy(all, some)
	for user, at := range others {
		all[user] = max(all[user], at)
	}
	return all
}
