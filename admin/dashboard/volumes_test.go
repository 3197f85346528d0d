package dashboard_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

func TestPage_ShowsVolumes(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	ago := func(d time.Duration) int64 { return time.Now().Add(-d).UnixNano() }
	m.state.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat})
		for _, name := range []string{"wrk1", "wrk2"} {
			status := swarm.NodeStatus{State: swarm.NodeStateReady}
			description := swarm.NodeDescription{Hostname: name, Engine: swarm.EngineDescription{Labels: object.WithFormat(nil)}}
			tx.Create(&object.Node{Node: swarm.Node{ID: "id" + name, Description: description, Status: status}})
		}
		mounts := []mount.Mount{{Type: mount.TypeVolume, Source: "pg", Target: "/data"}}
		store.CreateService(tx, swarm.ServiceSpec{
			Annotations:  swarm.Annotations{Name: "db"},
			TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "base", Mounts: mounts}},
			Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}},
		}, nil)
		tx.Create(&object.Secret{Secret: swarm.Secret{ID: "s", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "offsite"}}}})
	})
	m.state.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Volume{ID: "v2", Name: "uploads"})
		tx.Create(&object.Volume{
			ID: "v1", Name: "pg", Home: "idwrk1", Epoch: 1, Size: 3 << 30, Target: "offsite",
			Copies: []object.VolumeCopy{{Node: "idwrk2", Taken: ago(2 * time.Hour)}},
			Backup: object.BackupStatus{Error: "<b>refused</b>", Last: &object.Backup{Taken: ago(5 * time.Hour)}},
		})
	})
	b := newBrowser(t, m.URL)
	b.open("Volumes")
	b.see("tr", "pgreadywrk13 GiBas last recordeddbwrk2 2 h ago5 h ago failed<b>refused</b>", "uploadsnew")
	b.press("button", "Show all data")
	b.see("tr", "pgwrk1home3 GiB", "pgwrk2standby")
	b.look("volumes")
	b.part(t, "earlier states", m.earlierStates)
	b.part(t, "a move is previewed", m.previewedMove)
	b.part(t, "a stop is for the move that was shown", m.stopMove)
	b.part(t, "a lost volume is promoted", m.promoteLost)
}

func (m *manager) earlierStates(b *browser) {
	taken := time.Date(2026, 12, 24, 18, 30, 5, 0, time.Local)
	m.replyWith("/skep/volume-data", api.DataDirs{Pieces: []api.DataDir{
		{ID: "e1", Volume: "pg", NodeID: "idwrk2", Kind: api.DataDirEarlier, Whole: true, Taken: taken},
		{ID: "l1", Volume: "plain", NodeID: "idwrk2", Kind: api.DataDirLocal, Whole: true},
	}})
	defer m.fixtures.Delete("/skep/volume-data")
	b.press("button", "Measure again")
	b.see("tr", "pgwrk2earlier0 B24 Dec 2026, 18:30:05Promote")
	b.until("%s.textContent === 'plainwrk2local0 B'", element("tr", "plainwrk2")) // a promotion would make it a swarm volume
	b.open("Stacks")
	b.open("Volumes")
}

func (m *manager) pg() *object.Volume { return volumes.Named(m.state.Snapshot(), "pg") }

func (m *manager) changeNode(b *browser, name string, change func(*object.Node)) {
	m.state.Write(b, func(tx *store.Tx) {
		n := object.Copy(must(tx.Base().Nodes.Find(name)))
		change(n)
		tx.Update(n)
	})
}

func (m *manager) previewedMove(b *browser) {
	m.changeNode(b, "wrk2", func(n *object.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
	b.press("td button", "Move")
	b.fill("dialog [name=node]", "idwrk2")
	b.press("dialog .primary", "Preview")
	b.see("dialog .failure", "volume pg cannot be placed on wrk2: its availability is drain")
	m.changeNode(b, "wrk2", func(n *object.Node) { n.Spec.Availability = swarm.NodeAvailabilityActive })
	b.press("dialog .primary", "Preview")
	b.see("dialog p", "Volume pg moves to wrk2.", "while the tasks of db run")
	if m.pg().Move != nil {
		b.Fatal("the preview has started the move")
	}
	b.confirm()
	if move := m.pg().Move; move == nil || move.To != "idwrk2" {
		b.Fatalf("the move is %+v", move)
	}
	b.see(".outcomes li", "Move: pg in progress")
}

func (m *manager) stopMove(b *browser) {
	b.press("td button", "Stop the move")
	b.see("dialog p", "The move to wrk2 is cancelled. Volume pg stays as it was.")
	m.state.Write(b, func(tx *store.Tx) {
		v := object.Copy(m.pg())
		v.Move = &object.VolumeMove{ID: "of a colleague", To: "idwrk2", Phase: object.MoveCopying}
		tx.Update(v)
	})
	b.press("dialog .primary", "Stop the move")
	b.see("dialog .failure", "volume pg has changed since the preview")
	if m.pg().Move == nil {
		b.Fatal("the colleague's move was stopped")
	}
	b.press("dialog .primary", "Preview")
	b.confirm()
	if move := m.pg().Move; move != nil {
		b.Errorf("the move continues: %+v", move)
	}
	b.see(".outcomes li", "Move: pg failed volume pg: the operation was cancelled")
}

func (m *manager) promoteLost(b *browser) {
	m.changeNode(b, "wrk1", func(n *object.Node) { n.Status.State = swarm.NodeStateDown })
	b.press("td button", "Promote")
	b.see("dialog p", "The copy of volume pg on wrk2 is 2h old", "Later writes are not in it")
	b.see("dialog .warning", "If wrk1 is only disconnected")
	b.look("volume-promote")
	b.confirm()
	if home := m.pg().Home; home != "idwrk2" {
		b.Errorf("the home is %s", home)
	}
}

// volumeActions backs a volume up, moves it, and gets a deleted file back.
func (s realSwarm) volumeActions(b *browser) {
	s.docker.Pipe(strings.NewReader("RESTIC_PASSWORD='correct horse battery'\nRESTIC_REPOSITORY="+s.target), "secret", "create", "offsite", "-")
	s.docker.Run("volume", "create", "-d", "skep", "-o", "backup=offsite", "rows")
	s.docker.Run("service", "create", "-d", "--name", "db", "--stop-grace-period", "0s", "--constraint", "node.role==worker", "--mount", "src=rows,dst=/d",
		"busybox", "sh", "-c", "ls /d; echo 1 >>/d/kept; echo started; exec sleep 1000")
	s.prints(b, "started", "service", "logs", "db")
	b.open("Volumes")
	b.press("td button", "Back up")
	b.see("dialog p", "Volume rows is backed up now, to the target offsite.")
	b.confirm()
	b.press("td button", "Verify")
	b.see("dialog p", "to a temporary volume")
	b.confirm()
	b.see("td", ", verified")

	s.skep.Run("exec", "db", "mv", "/d/kept", "/d/spoilt")
	first := strings.TrimSpace(s.docker.Run("service", "ps", "--format", "{{.Node}}", "db"))
	other := map[string]string{"w1": "w2", "w2": "w1"}[first]
	b.press("td button", "Move")
	b.fill("dialog [name=node]", strings.TrimSpace(s.docker.Run("node", "inspect", "--format", "{{.ID}}", other)))
	b.press("dialog .primary", "Preview")
	b.confirm()
	b.see(".outcomes li", "Move: rows succeeded Volume rows is on "+other)
	s.prints(b, other+"    | spoilt", "service", "logs", "db")
	b.see("tr", "rowsready"+other)

	s.restoreAndPromote(b, first)
	s.measuredSize(b)
	s.failedRestore(b)
	s.docker.Run("service", "rm", "db")
}

// restoreAndPromote gets the file of the backup back, and then the one that the restore has replaced. A colleague
// moves the volume to otherNode while the first preview is open.
func (s realSwarm) restoreAndPromote(b *browser, otherNode string) {
	b.press("td button", "Restore")
	b.press("dialog .primary", "Preview")
	b.see("dialog .command", "skep volume restore rows")
	b.see("dialog p", "replaces the data of volume rows")
	if err := s.compareDialog(b, "volume", "restore", "rows"); err != nil {
		b.Error(err)
	}
	b.look("volume-restore")
	s.skep.Run("volume", "move", "rows", otherNode)
	b.press("dialog .primary", "Restore")
	b.see("dialog .failure", "volume rows has changed since the preview")
	s.hasFile(b, "spoilt")
	b.press("dialog .primary", "Preview")
	b.see("dialog p", "replaces the data of volume rows, on "+otherNode)
	b.confirm()
	b.see(".outcomes li", "Restore: rows succeeded")
	s.prints(b, "| kept", "service", "logs", "db")

	b.press("button", "Show all data")
	// Both texts list the other copies, and the standby may get its new one between them.
	var err error
	if !nodetest.Eventually(func() bool {
		b.until("((e) => (e?.click(), e))(%s?.querySelector('button'))", element("section tr", "set aside"))
		b.see("dialog p", "Volume rows continues with the data on")
		command := strings.Fields(eval[string](b, "document.querySelector('dialog .command code').textContent"))[1:]
		if err = s.compareDialog(b, command...); err != nil {
			b.cancel()
		}
		return err == nil
	}) {
		b.Fatal(err)
	}
	b.confirm()
	b.see(".outcomes li", "Promote: rows succeeded")
	s.hasFile(b, "spoilt")
	b.look("volume-actions")
}

// compareDialog compares the dialog's text with what a command prints before it asks. Ages and sizes are left out.
func (s realSwarm) compareDialog(b *browser, command ...string) error {
	b.Helper()
	words := func(text string) string {
		return strings.Join(strings.Fields(regexp.MustCompile(`\b[\d.]+(s|m|k?B)\b`).ReplaceAllString(text, "")), " ")
	}
	printed, _ := s.skep.Command(command...).Output() // it fails, because it has no terminal to ask on
	if shown := eval[string](b, "document.querySelector('dialog .preview').innerText"); words(shown) != words(string(printed)) {
		return fmt.Errorf("the dialog says\n%s\nand the command line\n%s", shown, printed)
	}
	return nil
}

func (s realSwarm) hasFile(b *browser, name string) {
	b.Helper()
	if !nodetest.Eventually(func() bool { _, err := s.skep.Try("exec", "db", "test", "-e", "/d/"+name); return err == nil }) {
		b.Fatalf("the volume has no file %s", name)
	}
}

func (s realSwarm) measuredSize(b *browser) {
	s.skep.Run("exec", "db", "dd", "if=/dev/urandom", "of=/d/large", "bs=1M", "count=3")
	b.open("Stacks")
	b.open("Volumes")
	b.see("[data-title=Size]:not(:has(small))", "3 MiB")
}

// failedRestore has a target that still lists the backup, but has lost the contents of its files.
func (s realSwarm) failedRestore(b *browser) {
	b.press("td button", "Restore")
	b.press("dialog .primary", "Preview")
	b.see("dialog p", "replaces the data of volume rows")
	packs := must(filepath.Glob(s.target + "/volumes/rows/data/*/*"))
	if len(packs) == 0 {
		b.Fatal("the target has no data")
	}
	for _, pack := range packs {
		if err := os.WriteFile(pack, make([]byte, must(os.Stat(pack)).Size()), 0o600); err != nil {
			b.Fatal(err)
		}
	}
	b.confirm()
	b.see(".outcomes li", "Restore: rows failed volume rows: ")
	b.look("volume-restore-failed")
	s.hasFile(b, "large")
	b.do(chromedp.Reload())
	b.see("[data-title=State]:not(:has(.good)) .bad", "move or restore failed")
}

func (*manager) AuthorityProblem() string { return "" }
