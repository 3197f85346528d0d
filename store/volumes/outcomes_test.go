package volumes_test

import (
	"testing"

	"skep/store/object"
	"skep/store/volumes"
)

func TestNoteProof_TheLastBackupReplacesOneFromAClockThatWasAhead(t *testing.T) {
	last := object.Backup{ID: "last", Series: "id", Taken: 100}
	v := &object.Volume{ID: "id", Backup: object.BackupStatus{Last: new(last), Proved: &object.Backup{ID: "earlier", Taken: 9000}}}
	last.Proved = 200
	volumes.NoteProof(v, last, object.Verification{Snapshot: "last", Ended: 200})
	if v.Backup.Proved.ID != "last" {
		t.Errorf("the verified backup is %+v", v.Backup.Proved)
	}
}
