package sitetest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest/pagetest"
)

// mistake makes a release bad, by replacing a text in one file of testdata/shop.
type mistake struct{ name, file, old, new string }

func mistakes() []mistake {
	return []mistake{
		{"a syntax error", "web.py", "def app(environ, respond):", "def app(environ, respond)"},
		{"a missing module", "web.py", "import shop", "import shop, missing"},
		{"an exception in every request", "web.py", "    return [", "    return 1 / 0 + ["},
		{"a column that no migration adds", "web.py", "SELECT version", "SELECT colour"},
		{"a server that stops after four seconds", "web.py", "import shop", "import shop, os, threading; threading.Timer(4, os.kill, [os.getppid(), 15]).start()"},
		{"a wrong host of the database", "compose.yaml", "gunicorn,", "env, DB_HOST=localhost, gunicorn,"},
		{"a missing variable", "worker.py", "import shop", "import shop, os; os.environ['QUEUE']"},
		{"a worker that crashes after three seconds", "worker.py", "time.sleep(1)", "time.sleep(3); raise OSError"},
		{"a migration that fails", "migrate.py", "CREATE TABLE IF NOT EXISTS", "CREATE TABEL"},
		{"a wrong command", "compose.yaml", "gunicorn,", "gunicron,"},
	}
}

func TestPlainDeploy_ExitsWithZeroOnlyIfTheSiteWorks(t *testing.T) {
	onlyLong(t)
	r := newRig(t, 0)
	r.form("m1")
	r.skep("http enable " + r.authority())
	debian, err := exec.Command("../../../packaging/scripts/debian", "gunicorn", "python3-psycopg2").Output()
	must(t, err)
	r.docker("import " + strings.TrimSpace(string(debian)) + " localhost:1/python")
	r.docker("load -q -i " + pagetest.PostgresArchive(t, "localhost:1/postgres", ""))
	dir := t.TempDir()
	good := 0
	release := func(version int, m mistake) {
		t.Helper()
		writeShop(t, dir, version, m)
		deploy := r.manager.CLI(t, r.binary).Command("stack", "deploy", "shop")
		deploy.Dir = dir
		out, err := deploy.CombinedOutput()
		t.Logf("version %d %s:\n%s", version, m.name, out)
		if isGood := m.name == ""; isGood != (err == nil) {
			t.Fatalf("the deploy returns %v", err)
		} else if isGood {
			good = version
		}
		r.expect(fmt.Sprintf(` 200 web=%d worker=%[1]d\b`, good), r.get(r.manager.Addr, "http://shop.lan/"))
	}
	release(1, mistake{})
	for i, m := range mistakes() {
		release(2*i+2, m)
		release(2*i+3, mistake{})
	}
}

func writeShop(t *testing.T, dir string, version int, m mistake) {
	t.Helper()
	files, err := os.ReadDir("testdata/shop")
	must(t, err)
	for _, f := range files {
		data, err := os.ReadFile(filepath.Join("testdata/shop", f.Name()))
		must(t, err)
		text := strings.Replace(string(data), "VERSION = 0", fmt.Sprint("VERSION = ", version), 1)
		if f.Name() == m.file {
			text = strings.Replace(text, m.old, m.new, 1)
		}
		must(t, os.WriteFile(filepath.Join(dir, f.Name()), []byte(text), 0o644))
	}
}
