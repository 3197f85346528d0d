package stackcmd

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/store/object"
)

func TestShow_PrintsChangesAndWhatIsUnusual(t *testing.T) {
	var out strings.Builder
	docker, err := command.NewDockerCli(command.WithOutputStream(&out))
	if err != nil {
		t.Fatal(err)
	}
	f := &follower{docker: docker}
	for _, state := range []string{"0/1 running", "keeps failing", "1/1 running", "keeps failing", "1/1 running"} {
		web := api.ReleaseService{Name: "s_web", Action: object.StepUpdate, Sent: true, State: state, Routine: strings.HasSuffix(state, "running")}
		db := api.ReleaseService{Name: "s_db", Action: object.StepKeep, State: "1/1 running"}
		_ = f.show(api.Release{Outcome: object.Deploying, Services: []api.ReleaseService{db, web}})
	}
	f.printLastLine("It has succeeded", api.Release{Withheld: []string{"./site lacks its edits"}})
	if want := "Updating service s_web\ns_web: keeps failing\nIt has succeeded, but ./site lacks its edits.\n"; out.String() != want {
		t.Errorf("printed %q", out.String())
	}
}

func TestBuildLog_ShowsOnlyABuildThatFailsOrTakesLong(t *testing.T) {
	const text = "Step 1/1\n[Warning] unused\n"
	for _, tt := range []struct {
		takes           time.Duration
		fails           bool
		shown, warnings string
	}{
		{takes: quickBuild / 2, warnings: "unused"},
		{takes: quickBuild * 2, shown: text},
		{fails: true, shown: text},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			log := newBuildLog(&out)
			fmt.Fprint(log, text)
			<-time.After(tt.takes)
			if got := strings.Join(log.end(tt.fails), ""); got != tt.warnings || out.String() != tt.shown {
				t.Errorf("%+v: shown %q, warnings %q", tt, out.String(), got)
			}
		})
	}
}

func TestPrintHistory_HasImagesAndCommits(t *testing.T) {
	r := api.Release{Number: 2, By: "ci", Commit: "1a2b3c4d", Outcome: object.Succeeded, Withheld: []string{"./site lacks its edits"}, Services: []api.ReleaseService{
		{Name: "s_db", Action: object.StepKeep, Image: "postgres:17"},
		{Name: "s_web", Action: object.StepUpdate, Image: "registry.example/team/web:2@sha256:0123456789abcdef"},
	}}
	var out strings.Builder
	err := printHistory(&out, "s", api.History{Releases: []api.Release{r}}, time.Time{})
	if got := strings.Join(strings.Fields(out.String()), " "); err != nil || !strings.HasSuffix(got, "1a2b3c4d web:2@01234567 ci succeeded web; changes withheld ./site lacks its edits") {
		t.Errorf("printed %q, %v", got, err)
	}
}

func TestPrintHistory_DoesNotOfferARollbackThatHasJustFailed(t *testing.T) {
	for name, c := range map[string]struct {
		last   api.Release
		offers bool
	}{
		"a failed deploy":       {last: api.Release{Number: 4, Outcome: object.Failed}, offers: true},
		"a successful rollback": {last: api.Release{Number: 4, Origin: 2, Outcome: object.Succeeded}, offers: true},
		"a failed rollback":     {last: api.Release{Number: 4, Origin: 1, Outcome: object.Failed}},
	} {
		var out strings.Builder
		err := printHistory(&out, "s", api.History{Releases: []api.Release{c.last}, Previous: 1}, time.Time{})
		if err != nil || strings.Contains(out.String(), "skep stack rollback s") != c.offers {
			t.Errorf("%s: printed %q, %v", name, out.String(), err)
		}
	}
}

func TestReport_NamesTheReleaseThatHasFailed(t *testing.T) {
	f := &follower{docker: emptySwarm{}, stack: "shop", quiet: true}
	err := f.report(t.Context(), api.Release{Number: 6, Outcome: object.Failed})
	if err == nil || !strings.HasPrefix(err.Error(), "release 6 of stack shop has failed:") {
		t.Errorf("got %v", err)
	}
}

type emptySwarm struct{ command.Cli }

func (emptySwarm) Client() client.APIClient { return noServices{} }

type noServices struct{ client.APIClient }

func (noServices) ServiceList(context.Context, client.ServiceListOptions) (client.ServiceListResult, error) {
	return client.ServiceListResult{}, nil
}
