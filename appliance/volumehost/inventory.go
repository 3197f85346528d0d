package volumehost

import (
	"context"
	"os"
	"sync"
	"time"

	"skep/appliance/volumerpc"
	"skep/exec/treesync"
	"skep/exec/volumes"
)

const (
	measureEvery = 5 * time.Minute
	// mirrorLife is how long an unused mirror is kept. A monthly backup still finds it.
	mirrorLife = 35 * 24 * time.Hour
)

// List implements [volumerpc.Node].
func (h *Host) List(ctx context.Context) (volumerpc.Inventory, error) {
	free, err := treesync.Room(h.Volumes.Dir())
	if err != nil {
		return volumerpc.Inventory{}, err
	}
	inventory := volumerpc.Inventory{Free: free}
	var homes []volumes.Held
	for _, held := range h.Volumes.Present() {
		size := unmeasured
		if held.Role == volumes.Home || held.Role == volumes.Closed {
			size, homes = h.sizes.of(held.ID), append(homes, held)
		}
		inventory.Held = append(inventory.Held, volumerpc.Held{
			Ref: volumerpc.Ref(held.Ref), Role: volumerpc.Role(held.Role), Taken: held.Taken, Size: size.Size, Files: size.Files,
		})
	}
	if due := h.sizes.begin(homes, time.Now()); len(due) > 0 {
		go h.tend(context.WithoutCancel(ctx), due) // ends when it has walked them
	}
	return inventory, nil
}

// tend measures homes, one at a time, and deletes their mirrors if those are no longer used.
func (h *Host) tend(ctx context.Context, homes []volumes.Held) {
	defer h.sizes.end()
	for _, home := range homes {
		size, err := treesync.Measure(ctx, home.Data)
		if err != nil {
			h.Logger.DebugContext(ctx, "could not measure a volume", "volume", home.Name, "err", err)
			size = h.sizes.of(home.ID)
		}
		h.sizes.put(home.ID, size, time.Now())
		if err = h.expireMirror(ctx, home.ID); err != nil {
			h.Logger.WarnContext(ctx, "could not delete an unused mirror", "volume", home.Name, "err", err)
		}
	}
}

func (h *Host) expireMirror(ctx context.Context, id string) error {
	old := func() bool {
		st, err := os.Stat(h.Volumes.Mirror(id))
		return err == nil && time.Since(st.ModTime()) > mirrorLife
	}
	if !old() {
		return nil
	}
	return h.lanes.run(ctx, id, mirroring, false, func(context.Context) error {
		if !old() {
			return nil
		}
		return h.Volumes.DropMirror(id)
	})
}

var unmeasured = treesync.Totals{Size: -1, Files: -1}

type measurement struct {
	treesync.Totals
	at time.Time
}

// sizes has the last measurement of each home.
type sizes struct {
	mu        sync.Mutex
	last      map[string]measurement
	measuring bool
}

func (s *sizes) of(id string) treesync.Totals {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m, ok := s.last[id]; ok {
		return m.Totals
	}
	return unmeasured
}

// begin returns the homes that are to be measured now. If there are any, the caller calls end.
func (s *sizes) begin(homes []volumes.Held, now time.Time) (due []volumes.Held) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.measuring {
		return nil
	}
	kept := map[string]measurement{}
	for _, home := range homes {
		m, ok := s.last[home.ID]
		if ok {
			kept[home.ID] = m
		}
		if !ok || now.Sub(m.at) >= measureEvery {
			due = append(due, home)
		}
	}
	s.last, s.measuring = kept, len(due) > 0
	return due
}

func (s *sizes) put(id string, size treesync.Totals, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last[id] = measurement{size, now}
}

func (s *sizes) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measuring = false
}

func (s *sizes) forget(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.last, id)
}
