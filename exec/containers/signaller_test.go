package containers

import (
	"testing"

	"skep/exec/containers/procs"
	"skep/exec/containers/record"
)

// The kill of a paused container may end it at once. Its runtime's state is then removed while its status still says
// that it is paused.
func TestThaw_AcceptsAContainerThatHasJustEnded(t *testing.T) {
	sg := &signaller{dirs: record.Dirs{Run: t.TempDir()}, procs: &procs.Table{}}
	c := newInstance(record.Container{ID: record.NewID()}, record.Status{Running: true, Paused: true})
	if err := sg.thaw(c); err != nil {
		t.Fatal(err)
	}
}
