package mounts

import (
	"reflect"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"skep/admin/api"
	"skep/admin/compose"
	"skep/store/needs"
	"skep/store/object"
)

// deployed returns the world after a deploy of a file whose only service is web.
func (w world) deployed(t *testing.T, text string) world {
	t.Helper()
	in, p, err := w.plan(text)
	if err != nil {
		t.Fatal(err)
	}
	file, _ := compose.Print(in.Project.Config) // the next step fails, too
	objects, err := compose.ReadObjects(t.Context(), "s", api.StackRequest{Compose: string(file)})
	if err != nil {
		t.Fatal(err)
	}
	w.running, w.decided = *objects.Services[0].TaskTemplate.ContainerSpec, p.Decisions(in.Swarm)
	for _, v := range p.Folders {
		if !v.Local && !v.Exists {
			labels := v.PathLabels()
			labels[api.StackLabel] = "s"
			w.volumes = append(w.volumes, volume.Volume{Name: v.Name, Labels: labels})
		}
	}
	for _, v := range p.Named {
		if v.IsNew() {
			w.volumes = append(w.volumes, volume.Volume{Name: v.Name, Labels: v.Request(in.Swarm).Labels})
		}
	}
	return w
}

func (w world) expect(t *testing.T, text, want string) {
	t.Helper()
	if got := w.outcome(t, text); !strings.Contains(got, want) {
		t.Errorf("%s\n got %s\nwant %s", text, got, want)
	}
}

func TestRule3_AMountIsDecidedOnce(t *testing.T) {
	needs.Slow(t)
	for _, file := range []string{
		web("./app.conf:/c, ./init:/i:ro, ./data:/d, ./app.db:/db, vol:/v") + "volumes: {vol: }",
		web(".:/app, ./app.conf:/c, ./data:/d"),
		"services: {web: {image: web, volumes: [./data:/d, ./none:/n], deploy: {mode: global}}}",
	} {
		first := world{}.deployed(t, file)
		for name, change := range map[string]func(*world){
			"without the file":     func(w *world) { w.lacks = "app.conf" },
			"without the database": func(w *world) { w.lacks = "app.db" },
			"without the folder":   func(w *world) { w.lacks = "data" },
			"on a node":            func(w *world) { w.onA = []string{".", "compose.yaml", "app.conf", "init", "data", "app.db"} },
			"with nothing stored":  func(w *world) { w.decided = nil },
		} {
			w := first
			change(&w)
			in, p, _ := w.plan(file)
			next := w.deployed(t, file)
			if _, news := p.Lines(in); len(news) > 0 || !reflect.DeepEqual(next.running, first.running) || !reflect.DeepEqual(next.decided, first.decided) {
				t.Errorf("%s %s: it says %q, and has\n%+v, not\n%+v", file, name, news, next.decided, first.decided)
			}
		}
		page, err := ReadObjects(t.Context(), "s", api.StackRequest{Compose: file, Swarm: first.known()})
		if err != nil {
			t.Fatal(err)
		}
		got := page.Services[0].TaskTemplate.ContainerSpec
		if changes := api.DiffSpecs(first.running, *got); len(changes) > 0 || !reflect.DeepEqual(page.Decided.Mounts, first.decided) {
			t.Errorf("%s in the dashboard changes %v, and has %+v, not\n%+v", file, changes, page.Decided.Mounts, first.decided)
		}
	}
}

func TestRule3_TheDashboardKeepsTheFoldersOfAStackFile(t *testing.T) {
	for _, file := range []string{web("./init:/i:ro") + "x-skep: {./init: {as: files}}", web("./data/:/d") + "x-skep: {./data: {as: volume}}"} {
		first := world{stackFile: true}.deployed(t, file)
		known := first.known()
		known.Decided.ReadAs = object.SwarmStackFile
		page, err := ReadObjects(t.Context(), "s", api.StackRequest{Compose: file, Swarm: known})
		if err != nil {
			t.Fatal(err)
		}
		if changes := api.DiffSpecs(first.running, *page.Services[0].TaskTemplate.ContainerSpec); len(changes) > 0 {
			t.Errorf("%s in the dashboard changes %v", file, changes)
		}
	}
}

func TestRule3_AMountChangesWithTheFile(t *testing.T) {
	w := world{}.deployed(t, web("./init:/d:ro"))
	w.expect(t, web("./init:/d"), "the new volume")
	w.decided = nil // a stored stack may have files for a writable folder, and no decision
	w.deployed(t, web("./init:/d")).expect(t, web("./init:/d"), "is uploaded with the stack")
}

func TestRule3_ANodesFolderIsRememberedAfterTheStack(t *testing.T) {
	file := web("./data:/d")
	w := world{onA: []string{"data"}}.deployed(t, file).deployed(t, web(""))
	w.decided[0].Data, w.onA = "/srv/s/data", []string{"/srv/s/data"} // the next checkout is elsewhere
	w.running = swarm.ContainerSpec{}
	w.expect(t, file, "is a bind mount of /srv/s/data on a")
	w.expect(t, file+"x-skep: {./data: {as: volume}}", "gets the files of /srv/s/data on a")
	w.onA = nil
	w.expect(t, file, "the new volume")
	w.aIsDown = true
	w.expect(t, file, "node.id!=B")
	w.expect(t, file+"x-skep: {./data: {as: volume}}", "loses: web had its data at /d in /srv/s/data on a")
}

func TestRule3_AMissingFileDoesNotStayAFolder(t *testing.T) {
	for name, want := range map[string]string{"app.conf": "read-only", "app.db": "subpath: app.db"} {
		file := web("./" + name + ":/f")
		w := world{lacks: name, content: HasNothing}.deployed(t, file)
		w.lacks = ""
		w.expect(t, file, want)
		w = w.deployed(t, file)
		w.lacks = name
		w.expect(t, file, want)
	}
}

func TestRule4_ANamedVolumeIsOneVolume(t *testing.T) {
	const file = "services: {web: {image: web, volumes: [vol:/d], deploy: {replicas: 2}}}\nvolumes: {vol: }"
	world{}.expect(t, file, "so all replicas run on its node and share its files")
	if page, err := ReadObjects(t.Context(), "s", api.StackRequest{Compose: file, Swarm: world{}.known()}); err != nil || len(page.Volumes) != 1 {
		t.Errorf("the dashboard creates %v, %v", page.Volumes, err)
	}

	w := world{stackFile: true}
	w.expect(t, "services: {db: {image: db, volumes: [vol:/d]}}\nvolumes: {vol: }", "s_vol is a new swarm volume")
	w.expect(t, "services: {db: {image: db, volumes: [vol:/d], deploy: {labels: {skep.data.anywhere: vol}}}}\nvolumes: {vol: }", "s_vol is a local volume")
	w.expect(t, file, "s_vol is a local volume")
	w = w.deployed(t, file)
	w.stackFile, w.decided = false, nil
	w.expect(t, file, "s_vol is a local volume")
}

func TestRule5_NoDataIsSwappedForSomethingEmpty(t *testing.T) {
	const named = "volumes: {vol: , new: }"
	for _, tt := range []struct{ before, after, want string }{
		{web("./init:/d"), web("./data:/d"), "web has its data at /d in volume s_dir.init, and would get volume s_dir.data there"},
		{web("./init:/d"), web("./init:/e"), "would have it at /e"},
		{web("./init:/d"), web("./init/sub:/d"), "would get sub in volume s_dir.init there"},
		{web("./init:/d"), web("./init:/d") + "x-skep: {./init: {as: files}}", "would no longer mount it"},
		{web("./init:/d"), web("./init:/d") + "x-skep: {./init: {as: bind}}", "would get /DIR/init on a node there"},
		{web("./init:/d"), web(""), "would no longer mount it"},
		{web("./init:/d"), "services: {renamed: {image: 'web:2', volumes: [./data:/d]}}", "renamed has its data at /d in volume s_dir.init"},
		{web("vol:/d") + named, web("new:/d") + named, "would get volume s_new there"},
	} {
		w := world{}.deployed(t, tt.before)
		w.expect(t, tt.after, tt.want)
		w.content, w.onA = HasSentFiles, []string{"init"}
		w.expect(t, tt.after, "services:")
	}
	w := world{image: "s-web"}.deployed(t, web("./init:/d"))
	w.expect(t, "services: {renamed: {image: s-renamed, volumes: [./data:/d]}}", "renamed has its data at /d")
	w.volumes[0].Options = map[string]string{"backup": "offsite", "copies": "2"}
	w.expect(t, web("./data:/d"), "which does not inherit the options backup and copies")
}

func TestRule5_NoFilesAreSwappedForSomethingEmpty(t *testing.T) {
	const emptied = "loses: web has files at /d, and would get an empty directory"
	w := world{}.deployed(t, web("./init:/d:ro"))
	w.expect(t, web("./typo:/d:ro"), emptied)
	w.expect(t, web("./kept:/d:ro"), emptied)
	w.lacks = "init"
	w.expect(t, web("./init:/d:ro"), "keeps its current read-only files")
	w.expect(t, "services: {renamed: {image: web, volumes: [./init:/e:ro]}}", "keeps its current read-only files")
	w.expect(t, web("./init:/d"), emptied)
	w.allowEmpty = true
	w.expect(t, web("./init:/d:ro"), emptied)
	world{content: HasSentFiles}.deployed(t, web("./init:/d")).expect(t, web("./typo:/d"), "loses: ")
	world{}.deployed(t, web("./none:/d:ro")).expect(t, web("./typo:/d:ro"), "is uploaded with the stack")
}
