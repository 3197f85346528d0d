package store_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/storetest"
)

// running is a task as most tasks are.
func running(i int) *object.Task {
	t := &object.Task{
		ID: ident.NewID(), ServiceID: fmt.Sprintf("%025d", i%100), NodeID: fmt.Sprintf("%025d", 1000+i%1000), Slot: i,
		SpecVersion: swarm.Version{Index: 7}, DesiredState: swarm.TaskStateRunning,
		Status: swarm.TaskStatus{
			Timestamp: time.Unix(1e9, 0), State: swarm.TaskStateRunning, Message: "started",
			ContainerStatus: &swarm.ContainerStatus{ContainerID: fmt.Sprintf("%016x%048d", rand.Uint64(), i), PID: i},
		},
		AppliedAt: 1e18,
	}
	return t
}

func population(tb testing.TB, tasks int) *storetest.Local {
	tb.Helper()
	db := storetest.New(tb)
	db.Write(tb, func(tx *store.Tx) {
		for i := range 100 {
			s := new(object.Service)
			s.ID, s.Spec = fmt.Sprintf("%025d", i), spec(fmt.Sprint("s", i), "image")
			tx.Create(s)
		}
		for i := range 1000 {
			n := new(object.Node)
			n.ID = fmt.Sprintf("%025d", 1000+i)
			tx.Create(n)
		}
	})
	for i := 0; i < tasks; {
		db.Write(tb, func(tx *store.Tx) {
			for n := 0; n < 200 && i < tasks; n++ {
				tx.Create(running(i))
				i++
			}
		})
	}
	return db
}

// BenchmarkApply is what a transaction costs beside the disk: encode, decode,
// compare, change the tables, take a snapshot.
func BenchmarkApply(b *testing.B) {
	for _, batch := range []int{1, 200} {
		b.Run(fmt.Sprintf("tasks=100000/batch=%d", batch), func(b *testing.B) {
			db := population(b, 100_000)
			b.ReportAllocs()
			n := 0
			for b.Loop() {
				tx := store.Begin(db.Snapshot())
				for range batch {
					tx.Create(running(n))
					n++
				}
				if _, err := db.Propose(b.Context(), tx); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(n)/b.Elapsed().Seconds(), "tasks/s")
		})
	}
}

func BenchmarkTable(b *testing.B) {
	db := population(b, 100_000)
	s := db.Snapshot()
	b.Run("scan", func(b *testing.B) {
		rows := 0
		for b.Loop() {
			for range s.Tasks.All() {
				rows++
			}
		}
		b.ReportMetric(float64(rows)/b.Elapsed().Seconds(), "rows/s")
	})
	b.Run("by service", func(b *testing.B) {
		rows := 0
		for b.Loop() {
			for range s.Tasks.By(store.ByService, fmt.Sprintf("%025d", 5)) {
				rows++
			}
		}
		b.ReportMetric(float64(rows)/b.Elapsed().Seconds(), "rows/s")
	})
	b.Run("get", func(b *testing.B) {
		var ids []string
		for t := range s.Tasks.All() {
			ids = append(ids, t.ID)
		}
		b.ReportAllocs()
		i := 0
		for b.Loop() {
			if _, ok := s.Tasks.Get(ids[i*7919%len(ids)]); !ok {
				b.Fatal("lost")
			}
			i++
		}
	})
}

func memory() (m runtime.MemStats) {
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m
}

// BenchmarkBareTask is the memory of a task outside of a store, with only the strings that
// no other task has: the least that the API's types allow.
func BenchmarkBareTask(b *testing.B) {
	tasks := make([]*object.Task, 100_000)
	before := memory()
	for i := range tasks {
		tasks[i] = running(i)
		tasks[i].ServiceID, tasks[i].NodeID = "", ""
	}
	b.ReportMetric(float64(memory().HeapAlloc-before.HeapAlloc)/float64(len(tasks)), "B/task")
	runtime.KeepAlive(tasks)
}

// BenchmarkSnapshot also measures the heap that a restore allocates, against what it keeps.
func BenchmarkSnapshot(b *testing.B) {
	for _, tasks := range []int{10_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprint("tasks=", tasks), func(b *testing.B) {
			s := population(b, tasks).Snapshot()
			saved := save(b, s)
			runtime.GC()
			began := time.Now()
			if err := s.Save(io.Discard); err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(time.Since(began).Seconds(), "save-s")
			before, restored := memory(), store.New()
			began = time.Now()
			if err := restored.Restore(bytes.NewReader(saved)); err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(time.Since(began).Seconds(), "restore-s")
			after := memory()
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(tasks), "B/task")
			b.ReportMetric(float64(after.TotalAlloc-before.TotalAlloc)/float64(tasks), "allocated-B/task")
			runtime.KeepAlive(restored)
			runtime.KeepAlive(saved)
		})
	}
}
