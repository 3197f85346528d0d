package volumes

import (
	"cmp"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/events"
)

// catalog has the metadata of all directories in memory, and changes them together with the disk. It knows nothing of
// visits or of the leader: the store decides whether a change is allowed. Store.mu is held for its own methods.
type catalog struct {
	disk
	index
	events func(events.Message) // may be nil
	vols   map[string]*entry
	// hidden has the copies and unpacked backups of the swarm's volumes, by directory.
	hidden map[string]metadata
}

// metadataOf returns the metadata of a directory that is held.
func (cat *catalog) metadataOf(h Held) metadata {
	if h.Role.hidden() {
		return cat.hidden[filepath.Dir(h.Data)]
	}
	return cat.vols[h.Name].metadata
}

// recast gives the directory with the metadata old the metadata n, and moves it to their place.
func (cat *catalog) recast(old, n metadata) error {
	from, to := cat.placeOf(old), cat.placeOf(n)
	// Only a copy has a journal of treesync. In any other role the files change without it. One that is set
	// aside keeps its earlier states, since a user who has promoted one may want to try another.
	staysCopy := n.lastClaim().Role == Copy
	if !staysCopy {
		if err := cat.discardWork(from); err != nil {
			return err
		}
	}
	if from == to {
		if err := cat.write(to, n); err != nil {
			return err
		}
		cat.enter(n)
		return nil
	}
	if err := unmounted(from, true); err != nil {
		return err
	}
	if err := cat.relocate(old, n); err != nil {
		return err
	}
	cat.strike(old)
	cat.enter(n)
	cat.tidy(from)
	return nil
}

// enter notes a directory that is in its place.
func (cat *catalog) enter(n metadata) {
	switch v := cat.vols[n.Name]; {
	case n.Swarm != nil && n.Swarm.Role.hidden():
		cat.hidden[cat.placeOf(n)] = n
	case v != nil:
		v.metadata = n
	default:
		cat.vols[n.Name] = newEntry(n)
		cat.publish(events.ActionCreate, n)
	}
}

// strike forgets a directory that has left its place.
func (cat *catalog) strike(n metadata) {
	if n.Swarm != nil && n.Swarm.Role.hidden() {
		delete(cat.hidden, cat.placeOf(n))
		return
	}
	delete(cat.vols, n.Name)
	cat.publish(events.ActionDestroy, n)
}

// asideOf returns the metadata of a local volume with a free name, for data that is set aside.
func (cat *catalog) asideOf(n metadata) metadata {
	var epoch uint64
	if n.Swarm != nil {
		epoch = n.Swarm.Epoch
	}
	base := n.Name[:min(len(n.Name), 200)] + ".diverged-" + strconv.FormatUint(epoch, 10)
	n.DivergedFrom = n.Name
	n.Was = n.Swarm
	n.Name = base
	n.Swarm = nil
	for i := 2; cat.vols[n.Name] != nil || exists(cat.placeOf(n)); i++ {
		n.Name = base + "-" + strconv.Itoa(i)
	}
	return n
}

// reindex publishes what [Store.Held] and [Store.Diverged] return.
func (cat *catalog) reindex() {
	var held []Held
	diverged := map[string]string{}
	replaced := map[string]bool{}
	add := func(n metadata) {
		if c := n.Swarm; c != nil {
			dir := cat.placeOf(n)
			held = append(held, Held{
				Ref: Ref{c.ID, n.Name, c.Epoch}, Role: c.Role, Taken: c.Taken, Lineage: c.Lineage, Sent: c.Sent, LeftEmpty: c.LeftEmpty, Seal: c.Seal,
				Data: filepath.Join(dir, dataDir), Work: filepath.Join(dir, workDir),
			})
		}
		if n.DivergedFrom != "" {
			diverged[n.Name] = n.DivergedFrom
			replaced[n.Name] = n.Replaced
		}
	}
	for _, v := range cat.vols {
		add(v.metadata)
	}
	for _, n := range cat.hidden {
		add(n)
	}
	slices.SortFunc(held, func(a, b Held) int { return cmp.Compare(a.Data, b.Data) })
	cat.held.Store(&held)
	cat.replaced.Store(&replaced)
	cat.diverged.Store(&diverged)
}

func (cat *catalog) publish(action events.Action, n metadata) {
	if cat.events == nil {
		return
	}
	now := time.Now()
	driver, _ := n.driver()
	cat.events(events.Message{
		Type: events.VolumeEventType, Action: action, Scope: "local",
		Actor: events.Actor{ID: n.Name, Attributes: map[string]string{"driver": driver}},
		Time:  now.Unix(), TimeNano: now.UnixNano(),
	})
}
