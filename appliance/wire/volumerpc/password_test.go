package volumerpc

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"skep/store/backupspec"
)

func TestRequest_HasAllOfATargetButItsPassword(t *testing.T) {
	data := []byte("RESTIC_REPOSITORY=s3:host/bucket\nRESTIC_PASSWORD=hunter2hunter2\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=key\n")
	target, err := backupspec.ParseTarget(data)
	if err != nil {
		t.Fatal(err)
	}
	repo := Repository{Target: data, Volume: "pg"}
	sent, err := json.Marshal(request{Repository: repo, Backup: BackupRequest{Repository: repo}, Place: placeOf(target)})
	var got request
	if err != nil || json.Unmarshal(sent, &got) != nil || bytes.Contains(sent, []byte("hunter2")) || got.Repository.Target != nil || got.Backup.Target != nil {
		t.Fatalf("sent %s: %v", sent, err)
	}
	a, err := got.Place.access(new(bytes.Buffer))
	if err != nil || a.Target.Password != "" || a.Target.SecretKey != "key" || a.Target.SSHPassword != "" || a.Target.String() != target.String() {
		t.Errorf("got %+v, %v", a, err)
	}
}

func TestQuestion_CannotGetTheKeyOfTheSwarmsState(t *testing.T) {
	if a := (question{Salt: []byte("salt"), N: 1 << 16, R: 8, P: 2}).answer("password"); a.Key != nil || !strings.Contains(a.Error, "beyond the limits") {
		t.Errorf("got %+v", a)
	}
}
