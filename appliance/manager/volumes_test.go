package manager_test

import (
	"fmt"
	"strings"
	"testing/synctest"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// cmdVolume creates or changes the record of a volume, and prints its home and epoch:
// volume NAME [KEY=VALUE...].
func (w *world) cmdVolume(ts *testscript.TestScript, args []string) {
	v, write := &object.Volume{ID: "id-" + args[0], Name: args[0]}, (*store.Tx).Create
	if old := volumes.Named(w.store.Snapshot(), args[0]); old != nil {
		v, write = object.Copy(old), (*store.Tx).Update
	}
	for _, arg := range args[1:] {
		amendVolume(ts, v, arg)
	}
	w.store.Write(w.t, func(tx *store.Tx) { write(tx, v) })
	synctest.Wait()
	fmt.Fprintln(ts.Stdout(), v.Home, v.Epoch)
}

// amendVolume changes a record as a user or a step of a move would.
func amendVolume(ts *testscript.TestScript, v *object.Volume, arg string) {
	switch k, value, _ := strings.Cut(arg, "="); k {
	case "home":
		volumes.Rehome(v, value, "")
	case "origin":
		v.Origin = object.VolumeOrigin(value)
	case "copying", "stopping":
		v.Move = &object.VolumeMove{ID: "move", To: value, Phase: object.MovePhase(k), Started: time.Now().UnixNano()}
	case "stack":
		v.Labels = map[string]string{volumes.StackLabel: value}
	case "from":
		v.Labels = map[string]string{labelspec.From: value, labelspec.Fill: labelspec.FillPlaced}
	case "filled":
		delete(v.Labels, labelspec.Fill)
	case "shared":
		v.Options = map[string]string{k: value}
	case "error":
		v.Error = value
	case "left":
		v.Left = value
	case "rival":
		v.Rival = value
	default:
		ts.Fatalf("unknown part of a volume: %q", arg)
	}
}
