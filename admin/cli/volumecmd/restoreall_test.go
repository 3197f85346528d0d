package volumecmd

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/streams"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/pki/backup"
)

// restored is a swarm whose volume pg has lost its home. The node "late" brings its data at a time.
type restored struct {
	client.APIClient
	arrives time.Time
	// expected is set if the swarm waits for that node, as it does for a worker.
	expected bool
}

type restoredCLI struct {
	command.Cli
	swarm restored
}

func (c restoredCLI) Client() client.APIClient { return c.swarm }
func (restoredCLI) Out() *streams.Out          { return streams.NewOut(io.Discard) }

func (restored) DaemonHost() string { return "unix:///none" }

func (restored) NodeInspect(context.Context, string, client.NodeInspectOptions) (client.NodeInspectResult, error) {
	return client.NodeInspectResult{Node: swarm.Node{Status: swarm.NodeStatus{State: swarm.NodeStateDown}}}, nil
}

func (s restored) NodeList(context.Context, client.NodeListOptions) (list client.NodeListResult, _ error) {
	if s.expected && time.Now().Before(s.arrives) {
		list.Items = []swarm.Node{{Status: swarm.NodeStatus{State: swarm.NodeStateUnknown}}}
	}
	return list, nil
}

func (s restored) Dialer() func(context.Context) (net.Conn, error) {
	return func(context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		go s.answer(far)
		return near, nil
	}
}

func (s restored) answer(conn net.Conn) {
	defer conn.Close()
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, r.Body)
	w := httptest.NewRecorder()
	switch {
	case r.Method != http.MethodGet:
		http.Error(w, `{"message":"a restore was asked for"}`, http.StatusConflict)
	case r.URL.Path == "/skep/volume-data" && !time.Now().Before(s.arrives):
		dir := api.DataDir{Volume: "pg", Node: "late", Kind: api.DataDirLeftBehind, Whole: true, Files: 1}
		if json.NewEncoder(w).Encode(api.DataDirs{Pieces: []api.DataDir{dir}}) != nil {
			return
		}
	default:
		_, _ = w.WriteString("{}")
	}
	reply := w.Result()
	defer reply.Body.Close()
	_ = reply.Write(conn)
}

func TestRestoreAll_WaitsForNodesThatMayHaveNewerData(t *testing.T) {
	self := backup.Manager{ID: "m1"}
	for name, c := range map[string]struct {
		managers []backup.Manager
		worker   bool
		after    time.Duration
		want     string
	}{
		"a worker reconnects":    {worker: true, after: time.Minute, want: "late has data"},
		"a former manager joins": {managers: []backup.Manager{self, {ID: "m2"}}, after: 20 * time.Second, want: "late has data"},
		"a former manager stays": {managers: []backup.Manager{self, {ID: "m2"}}, after: time.Hour, want: "a restore was asked for"},
		"nobody is expected":     {managers: []backup.Manager{self}, after: time.Second, want: "a restore was asked for"},
	} {
		synctest.Test(t, func(t *testing.T) {
			docker := restoredCLI{swarm: restored{arrives: time.Now().Add(c.after), expected: c.worker}}
			got := RestoreAll(t.Context(), docker, backup.Summary{Managers: c.managers, Restored: &self, Volumes: []string{"pg"}})
			if len(got) != 1 || !strings.Contains(got[0].Detail, c.want) {
				t.Errorf("%s: got %+v", name, got)
			}
		})
	}
}

func TestRestoreAll_NamesTheNewerBackupThatItPassedOver(t *testing.T) {
	plan := api.VolumeRestore{Backup: api.VolumeBackup{ID: "older"}, PassedOver: []api.VolumeBackup{{ID: "newer", Flaw: "shrunk"}}}
	if got := restoredFrom("pg", plan); !got.Back || !strings.Contains(got.Detail, "marked as shrunk; to use it, run 'skep volume restore --snapshot newer pg'") {
		t.Errorf("got %+v", got)
	}
}

func TestListSwarmBackups_FailsIfAServiceIsNotBack(t *testing.T) {
	for running, wantError := range map[uint64]bool{1: true, 2: false} {
		db := swarm.Service{ServiceStatus: &swarm.ServiceStatus{RunningTasks: running, DesiredTasks: 2}}
		if err := ListSwarmBackups(io.Discard, serviceOutcomes([]swarm.Service{db}, nil), false); (err != nil) != wantError {
			t.Errorf("with %d of 2 tasks: got %v", running, err)
		}
	}
}
