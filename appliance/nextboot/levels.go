package nextboot

import (
	"encoding/json"
	"os"
	"path/filepath"
	"sync"

	"skep/store/durable"
	"skep/store/object"
)

// Levels keeps the format levels that decide whether a node can go back to an earlier version. The file is not sealed,
// because a locked node can be rolled back too.
type Levels struct {
	path string

	mu           sync.Mutex
	known, saved levelRecord
}

type levelRecord struct {
	// First is the level of the program that created the data directory, and Swarm that of a manager's state. Each is
	// 0 if it is not known.
	First, Swarm object.Format
}

// OpenLevels reads the file at path. isNew is set at the first start of a node.
func OpenLevels(path string, isNew bool) *Levels {
	l := &Levels{path: path}
	if text, err := os.ReadFile(path); err == nil && json.Unmarshal(text, &l.saved) == nil {
		l.known = l.saved
	}
	if isNew {
		l.known = levelRecord{First: object.CurrentFormat}
		l.SetSwarm(0)
	}
	return l
}

// NeverOlder reports whether the node has begun with this program's level.
func (l *Levels) NeverOlder() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.known.First == object.CurrentFormat
}

// Swarm returns the level of the last [Levels.SetSwarm].
func (l *Levels) Swarm() object.Format {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.known.Swarm
}

// SetSwarm notes the level of a manager's state, or 0 for any other node. A write that fails is repeated at the next call.
func (l *Levels) SetSwarm(level object.Format) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.known.Swarm = level
	if l.known == l.saved {
		return
	}
	text, _ := json.Marshal(l.known) // cannot fail
	if os.MkdirAll(filepath.Dir(l.path), 0o700) == nil && durable.ReplaceFile(l.path, text, 0o600) == nil {
		l.saved = l.known
	}
}
