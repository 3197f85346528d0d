package store

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"iter"
	"slices"
	"strings"

	"skep/store/object"
)

// containerPrefix is how many characters of a container's ID the index knows. docker prints as
// many.
const containerPrefix = 12

// TasksOfContainer returns the tasks whose container's ID begins with prefix. It finds none for
// fewer than 12 characters.
//
//go:noinline
func (s *Snapshot) TasksOfContainer(prefix string) iter.Seq[*object.Task] {
	return func(yield func(*object.Task) bool) {
		first, ok := newContainerKey(prefix, "")
		if !ok {
			return
		}
		talliesOf(s).containers.Ascend(first, func(k containerKey, _ int) bool {
			if k.container() != first.container() {
				return false
			}
			for t := range s.Tasks.WithPrefix(k.task()) {
				if own, _ := containerKeyOf(t); own == k && strings.HasPrefix(t.Status.ContainerStatus.ContainerID, prefix) && !yield(t) {
					return false
				}
			}
			return true
		})
	}
}

// containerKey is a checksum of the beginning of a container's ID, and four bytes of its task's
// ID. An index of pointers would change with each write of a task; this one changes twice in its
// life. Tasks may share a key, so they are counted.
type containerKey uint64

func newContainerKey(container, task string) (k containerKey, ok bool) {
	if len(container) < containerPrefix {
		return 0, false
	}
	sum := fnv.New32a()
	_, _ = sum.Write([]byte(container[:containerPrefix])) // it never fails
	var b [8]byte
	binary.BigEndian.PutUint32(b[:], sum.Sum32())
	copy(b[4:], task)
	return containerKey(binary.BigEndian.Uint64(b[:])), true
}

func (k containerKey) container() uint32 { return uint32(k >> 32) }

func (k containerKey) task() string {
	return string(bytes.TrimRight(binary.BigEndian.AppendUint32(nil, uint32(k)), "\x00"))
}

// containerKeyOf returns false if there is no task or it has no container.
func containerKeyOf(t *object.Task) (containerKey, bool) {
	if t == nil || t.Status.ContainerStatus == nil {
		return 0, false
	}
	return newContainerKey(t.Status.ContainerStatus.ContainerID, t.ID)
}

// indexContainer notes the change of a task. One of the two may be nil.
func (s *Snapshot) indexContainer(was, is *object.Task) {
	from, had := containerKeyOf(was)
	to, has := containerKeyOf(is)
	if from == to && had == has {
		return
	}
	if had {
		if n, _ := talliesOf(s).containers.Delete(from); n > 1 {
			talliesOf(s).containers.Set(from, n-1)
		}
	}
	if has {
		if n, shared := talliesOf(s).containers.Set(to, 1); shared {
			talliesOf(s).containers.Set(to, n+1)
		}
	}
}

// loadContainers fills the empty index.
func (s *Snapshot) loadContainers(keys []containerKey) {
	slices.Sort(keys)
	n := 0
	for i, k := range keys {
		if n++; i+1 == len(keys) || keys[i+1] != k {
			talliesOf(s).containers.Load(k, n)
			n = 0
		}
	}
}
