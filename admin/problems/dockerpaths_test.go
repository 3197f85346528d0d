package problems_test

import (
	"strings"
	"testing"

	"skep/admin/problems"
)

func TestDockerMounts_AreNamedOnceForAService(t *testing.T) {
	const logs = "/var/lib/docker/containers"
	var got []string
	for _, p := range problems.Own(problems.Facts{Machine: problems.Machine{DockerMounts: []problems.DockerMount{
		{Container: "ship.1.a", Service: "ship", Path: logs}, {Container: "own", Path: logs}, {Container: "ship.2.b", Service: "ship", Path: logs},
	}}}) {
		if strings.Contains(strings.Join(p.Details, " "), "docker.sock") {
			got = append(got, p.What)
		}
	}
	if len(got) != 2 || !strings.HasPrefix(got[0], "container own mounts "+logs) || !strings.HasPrefix(got[1], "service ship mounts "+logs) {
		t.Errorf("got %q", got)
	}
}
