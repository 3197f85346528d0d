package volumehost_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
)

func TestClone_ShowsATasksVolumesAtOneInstant(t *testing.T) {
	c, a, _ := pair(t)
	must(t, c.Activate(t.Context(), "a", walRef, volumerpc.Source{Origin: object.OriginNew}))
	commits := 0
	a.freeze = func(context.Context) error {
		commits++
		text := fmt.Append(nil, commits)
		return errors.Join(os.WriteFile(a.Path("pg")+"/f", text, 0o600), os.WriteFile(a.Path("wal")+"/f", text, 0o600))
	}
	req := volumerpc.CloneRequest{From: []volumerpc.Ref{at(1), walRef}, To: []volumerpc.Ref{{ID: "new1", Name: "pg2"}, {ID: "new2", Name: "wal2"}}}
	for range 2 { // the next leader repeats the request
		must(t, c.Clone(t.Context(), "a", req, nil))
	}
	for _, ref := range req.To {
		ref.Epoch = 1
		must(t, c.Activate(t.Context(), "a", ref, volumerpc.Source{Origin: object.OriginBackup}))
	}
	table, _ := os.ReadFile(a.Path("pg2") + "/f")
	logged, _ := os.ReadFile(a.Path("wal2") + "/f")
	if last := fmt.Append(nil, commits); !bytes.Equal(table, last) || !bytes.Equal(logged, last) {
		t.Errorf("the table is at %q and the log at %q, want %s", table, logged, last)
	}

	must(t, os.WriteFile(a.Path("pg2")+"/f", []byte("test"), 0o600))
	if original, _ := os.ReadFile(a.Path("pg") + "/f"); !bytes.Equal(original, table) {
		t.Errorf("a write to the copy has changed the source to %q", original)
	}
	req.From[0].Epoch = 2
	if c.Clone(t.Context(), "a", req, nil) == nil {
		t.Error("a home of another epoch was copied")
	}
}
