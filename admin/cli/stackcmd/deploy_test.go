package stackcmd

import (
	"os"
	"strings"
	"testing"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/compose/types"

	"skep/admin/api"
	"skep/admin/cli/folders"
	"skep/admin/compose"
	"skep/store/object"
)

func TestShow_DoesNotAskForTheDeployThatIsRunning(t *testing.T) {
	var out strings.Builder
	docker, err := command.NewDockerCli(command.WithOutputStream(&out))
	if err != nil {
		t.Fatal(err)
	}
	waitsFor := func(service, volume string) api.ReleaseService {
		state := "pending: volume " + volume + " waits for the files of its directory: if 'skep stack deploy' is not uploading them now, run it again"
		return api.ReleaseService{Name: service, Action: object.StepCreate, Sent: true, State: state}
	}
	f := &follower{docker: docker, fills: []string{"s_own"}}
	if err = f.show(api.Release{Outcome: object.Deploying, Services: []api.ReleaseService{waitsFor("s_a", "s_own"), waitsFor("s_b", "other")}}); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(out.String(), "s_own") || !strings.Contains(out.String(), "volume other waits") {
		t.Errorf("printed %q", out.String())
	}
}

func TestConvert_GivesWhatWasChecked(t *testing.T) {
	t.Chdir(write(t, map[string]string{"key": "checked"}))
	config := &types.Config{
		Version:  "3.13",
		Services: types.Services{{Name: "web", Image: "web", Secrets: []types.ServiceSecretConfig{{Source: "key"}}}},
		Secrets:  map[string]types.SecretConfig{"key": {File: "key"}},
	}
	p := &prepared{Project: compose.Project{Name: "s", Config: config}}
	p.folders = &folders.Plan{}
	if _, err := p.convert(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove("key"); err != nil {
		t.Fatal(err)
	}
	got, err := p.convert(t.Context())
	if err != nil || string(got.objects.Secrets[0].Data) != "checked" {
		t.Errorf("got %+v, %v", got, err)
	}
}
