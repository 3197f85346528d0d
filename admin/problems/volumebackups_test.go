package problems

import (
	"strings"
	"testing"

	"skep/admin/api"
	"skep/store/object"
)

func TestBackups_DoesNotDenyOlderOnesWhenTheLastIsLost(t *testing.T) {
	last := &api.VolumeBackup{}
	last.Flaw = object.FlawGone
	found := backups(Facts{}, &api.Volume{Name: "pg", Backup: &api.BackupStatus{Error: "no route", Last: last}})
	if got := strings.Join(found[0].Details, "\n"); got != "its last backup is missing from the backup target" {
		t.Errorf("the details are %q", got)
	}
}
