package migration_test

import (
	"reflect"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/migration"
	"skep/store/object"
)

func task(message string, served object.Served) *object.Task {
	return &object.Task{Status: swarm.TaskStatus{Message: message}, Served: served}
}

func cluster(a object.Acknowledgement) *object.Cluster {
	return &object.Cluster{Acknowledged: []object.Acknowledgement{a}}
}

// The texts are spelt out, because version 1.2.0 writes and reads them.
func TestRaiseAndLower_ConvertWhatVersion120Stores(t *testing.T) {
	joined := &object.StackVariables{Missing: []string{"KEY", ".env:A,B", "conf/web.env:C"}}
	split := &object.StackVariables{Missing: []string{"KEY"}, Supplied: map[string][]string{".env": {"A", "B"}, "conf/web.env": {"C"}}}
	for name, tt := range map[string]struct{ text, fields object.Object }{
		"ports": {
			text:   task("started; serves: 80 9100 http-ok", object.Served{}),
			fields: task("started", object.Served{Ports: []uint16{80, 9100}, Response: object.RespondsWell}),
		},
		"no port": {
			text:   task("shutdown; serves: no-port", object.Served{}),
			fields: task("shutdown", object.Served{IsClosed: true}),
		},
		"after a log line with the mark": {
			text:   task("last line of its log: up; serves: 1; serves: http-error", object.Served{}),
			fields: task("last line of its log: up; serves: 1", object.Served{Response: object.RespondsWithError}),
		},
		"an acknowledgement": {
			text:   cluster(object.Acknowledgement{Code: "c", What: "wording 2"}),
			fields: cluster(object.Acknowledgement{Code: "c", Wording: 2}),
		},
		"a stack":   {text: &object.Stack{Variables: joined}, fields: &object.Stack{Variables: split}},
		"a release": {text: &object.Release{Variables: joined}, fields: &object.Release{Variables: split}},
		"a new volume": {
			text:   &object.Volume{Labels: map[string]string{"a": "b", "io.skep.protection": `{"New":true,"DataSince":5}`}},
			fields: &object.Volume{Labels: map[string]string{"a": "b"}, Defaults: object.VolumeDefaults{New: true, DataSince: 5}},
		},
		"an option that implies copies": {
			text:   &object.Volume{Labels: map[string]string{"io.skep.protection": `{"AddedCopies":true}`}, Options: map[string]string{"failover": "auto", "copies": "2"}},
			fields: &object.Volume{Options: map[string]string{"failover": "auto"}},
		},
		"a volume whose home has shut down": {
			text:   &object.Volume{Labels: map[string]string{"io.skep.protection": `{"Stopped":7}`}},
			fields: &object.Volume{Stopped: 7},
		},
		"a backup on the volume's disk": {
			text:   &object.Volume{Labels: map[string]string{"io.skep.protection": `{"SameDisk":"b1"}`}, Backup: object.BackupStatus{Last: &object.Backup{ID: "b1"}}},
			fields: &object.Volume{Backup: object.BackupStatus{Last: &object.Backup{ID: "b1", SameDisk: true}}},
		},
	} {
		fields := tt.fields.Clone()
		if got := migration.Lower(fields, 6); !reflect.DeepEqual(got, tt.text) {
			t.Errorf("%s: lowered to %+v", name, got)
		}
		if got := migration.Lower(fields, 7); !reflect.DeepEqual(got, tt.fields) {
			t.Errorf("%s: Lower has changed its argument, or has lowered at level 7: %+v", name, got)
		}
		for _, stored := range []object.Object{tt.text, tt.fields} {
			got := stored.Clone()
			if migration.Raise(got); !reflect.DeepEqual(got, tt.fields) {
				t.Errorf("%s: raised to %+v", name, got)
			}
		}
	}
}

func TestRaise_LeavesOtherTextsAlone(t *testing.T) {
	for name, stored := range map[string]object.Object{
		"a log line with the mark":          task("last line of its log: up; serves: coffee", object.Served{}),
		"an acknowledgement of 1.1.0":       cluster(object.Acknowledgement{Code: "c", What: "node w: the port is taken"}),
		"an acknowledgement without a code": cluster(object.Acknowledgement{Statement: "s", What: "wording 2"}),
		"a volume of 1.2.0":                 &object.Volume{Options: map[string]string{"copies": "2", "every": "1m"}},
		"a stack without variables":         &object.Stack{},
		"variables that no file has set":    &object.Stack{Variables: &object.StackVariables{Missing: []string{"KEY"}}},
	} {
		got := stored.Clone()
		if migration.Raise(got); !reflect.DeepEqual(got, stored) || !reflect.DeepEqual(migration.Lower(got, 6), stored) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestUpgrade_DerivesReasonsFromTheStatus(t *testing.T) {
	reasons := []object.Reason{object.ReasonNone, object.ReasonSilent, object.ReasonDoubtful, object.ReasonFailsRequests, object.ReasonEvicted, object.ReasonDisplaced}
	for _, serving := range []object.Serving{object.ServesAsAsked, object.ServesSomePorts, object.ServesNoPorts, object.ServesRequests} {
		for _, reason := range reasons {
			want := &object.Task{Status: swarm.TaskStatus{State: swarm.TaskStateRunning}, Served: object.Served{Response: object.RespondsWithError}}
			want.SetServing(serving)
			want.Explain(reason, "")
			stored := &object.Task{Status: migration.LowerStatus(want.Report())}
			if migration.Upgrade(stored); !reflect.DeepEqual(stored, want) {
				t.Errorf("%+v became %+v", want, stored)
			}
		}
	}
}
