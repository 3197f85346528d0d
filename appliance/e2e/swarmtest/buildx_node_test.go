package swarmtest

// These tests give the node's own builder to the real buildx and Compose, in each of their versions.

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// workstation is a shell beside a node, whose docker has the plugins buildx and compose.
type workstation struct {
	*testing.T
	node *nodetest.Node
	dir  string
}

// buildxPlugin gives buildx a version that Compose accepts. conda-forge's builds call themselves v0.0.0.
const buildxPlugin = `
-- .docker/cli-plugins/docker-buildx --
#!/bin/sh
[ "$1" = docker-cli-plugin-metadata ] || exec %[1]s "$@"
%[1]s "$@" | sed 's/v0.0.0/v0.17.0/'
`

// onWorkstations runs a test once for each version of the plugins.
func onWorkstations(t *testing.T, test func(workstation)) {
	t.Helper()
	if *buildx == "" || *composes == "" {
		needs.Extra(t, "it needs -buildx and -build-composes: run make test-tools")
	}
	for i, program := range strings.Split(*buildx, ",") {
		t.Run(fmt.Sprint("version", i), func(t *testing.T) {
			t.Parallel()
			s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
			s.Form(t, "m1")
			w := workstation{T: t, node: s.Node(t, "m1"), dir: t.TempDir()}
			w.node.CLI(t, dockerCLI(t)).LoadBusybox()
			w.write(fmt.Sprintf(buildxPlugin, program))
			w.run("chmod +x .docker/cli-plugins/*; ln -s "+strings.Split(*composes, ",")[i]+" .docker/cli-plugins", "")
			w.run("mkdir bin; ln -s "+nodeBinary(t)+" bin/skep; docker compose version", "Compose")
			test(w)
		})
	}
}

func (w workstation) write(archive string) {
	w.Helper()
	if err := txtar.Write(txtar.Parse([]byte(archive)), w.dir); err != nil {
		w.Fatal(err)
	}
}

// try runs a line of the shell in the node's network.
func (w workstation) try(line string) (string, error) {
	cmd := w.node.Command("sh", "-ec", "cd "+w.dir+"; "+line)
	cmd.Env = []string{"PATH=" + w.dir + "/bin:" + filepath.Dir(dockerCLI(w)) + ":" + os.Getenv("PATH"), "HOME=" + w.dir, "DOCKER_HOST=" + w.node.Host()}
	var out []byte
	err := w.node.Do(func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	w.Logf("$ %s\n%s(%v)", line, out, err)
	return string(out), err
}

// run wants a line to succeed, and its output to match a pattern.
func (w workstation) run(line, pattern string) string {
	w.Helper()
	out, err := w.try(line)
	if err != nil || !regexp.MustCompile("(?s)"+pattern).MatchString(out) {
		w.Errorf("%s: got %v, want success and %q", line, err, pattern)
	}
	return out
}

// fails wants a line to fail, and its output to match a pattern.
func (w workstation) fails(line, pattern string) {
	w.Helper()
	if out, err := w.try(line); err == nil || !regexp.MustCompile("(?s)"+pattern).MatchString(out) {
		w.Errorf("%s: got %v, want a failure and %q", line, err, pattern)
	}
}

const everydayProject = `
-- app/Dockerfile --
# syntax=docker/dockerfile:1
FROM busybox AS base
ARG WHO=world DIR=größe
COPY src /src
COPY $DIR/ /more/
RUN echo hello $WHO | tee /greeting
FROM base AS hosts
RUN grep gate /etc/hosts; ulimit -n
FROM base AS waits
RUN sleep 1000
FROM base AS fails
RUN echo last words; exit 3
FROM base AS agent
RUN --mount=type=ssh true
FROM base
CMD cat /greeting /src/* /more/*
-- app/.dockerignore --
**/*.log
-- app/src/a --
one
-- app/src/b.log --
ignored
-- app/größe/c --
three
-- app/other.Dockerfile --
FROM busybox
COPY src /src
-- app/other.Dockerfile.dockerignore --
src/a
`

func TestBuildx_BuildsOnTheNode(t *testing.T) {
	onWorkstations(t, func(w workstation) {
		w.write(everydayProject)
		w.run("head -c 50000000 /dev/zero >app/unused; ln -s a app/src/link", "")
		w.run("docker build -t app -t app:2 --build-arg WHO=you --label team=a --iidfile id app", `\[5/8\] RUN echo hello.* hello you.*naming to app:2`)
		w.run("docker run --rm app:2", "^hello you\none\none\nthree\n$")
		w.run(`test $(cat id) = $(docker inspect -f {{.Id}} app); docker inspect -f {{.Config.Labels}} app`, `map\[team:a\]`)
		w.run("test $(docker build -q --build-arg WHO=you --label team=a app) = $(cat id)", "")
		w.run("docker system df -v", `source.local +\d+(\.\d+)?k?B`) // without the unused file
		w.run("skep audit", `POST /grpc build +app:latest app:2`)

		w.run("docker build --build-arg WHO=you app", `RUN echo hello[^\n]*\n#\d+ CACHED`)
		w.run("docker build --build-arg WHO=you --no-cache app", ` hello you`)
		w.run("docker build --build-arg WHO=you --no-cache-filter base app", ` hello you`)
		w.run("echo two >app/src/a; rm app/src/link; docker build -q -t app app >id; docker run --rm app", "^hello world\ntwo\nthree\n$")
		w.run("docker build -q -t other -f app/other.Dockerfile app >id; docker run --rm other ls /src", "^b.log\n$")
		w.run("tar cz -C app . | docker build -q -t piped - >id; docker run --rm piped cat /src/a", "^two\n$")
		w.run("echo 'FROM app' | docker build -q -t bare - >id; docker run --rm bare", "^hello world")
		w.run("docker build --target hosts --add-host gate:host-gateway --ulimit nofile=333 app", `172\.\d+\.0\.1\s+gate.* 333`)
		w.run("docker build -o type=cacheonly -t unsaved --build-arg WHO=nobody app; ! docker inspect unsaved", "hello nobody")

		w.fails("docker build --target fails app", "last words.*non-zero code: 3")
		w.fails("docker build --target none app", `target stage "none" could not be found`)
		w.fails("docker build -f none app", "Cannot locate specified Dockerfile: none")
		w.fails("docker build http://127.0.0.1:1/app.git", "Git repository.* is not supported by the node's builder")
		w.run("ssh-keygen -q -t ed25519 -N '' -f key", "")
		for flags, name := range map[string]string{
			"-o out": "--output type=local", "--platform linux/s390x": "building for linux/s390x", "--check": "--check or --call",
			"--load --annotation a=b": "--annotation", "--target agent --ssh default=key": "--ssh",
		} {
			w.fails("docker build "+flags+" app", name+".* is not supported by the node's builder.*docker buildx create")
		}

		// The shell starts background commands with SIGINT ignored.
		w.run(`env --default-signal=INT setsid docker build --target waits app & until docker ps --no-trunc | grep -q 'sleep 1000'; do kill -0 $!; done; /bin/kill -INT -- -$!; ! wait $!`, "")
		eventually(w.T, "no container is left", func() bool { return w.node.CLI(w, dockerCLI(w)).Run("ps", "-aq") == "" })

		w.run("docker buildx du; docker buildx ls", "Total:.*running")
		w.fails("docker builder prune -f --filter colour=red", `invalid filter "colour"`)
		w.run("docker builder prune -f --filter until=1h", `^Total:\s+0B`)
		w.run("docker builder prune -af; docker system df --format '{{.Type}} {{.TotalCount}}'", "Build Cache 0")
		w.node.AwaitWell(w)
	})
}

func TestBuildx_SendsAwkwardContextsWhole(t *testing.T) {
	onWorkstations(t, func(w workstation) {
		w.run(`for x in a b; do mkdir -p $x/app; echo $x >$x/app/f; touch -d 2020-01-01 $x/app/f; printf 'FROM busybox\nCOPY f /\nCMD cat /f' >$x/app/Dockerfile; done`, "")
		w.run("docker build -q -t a a/app >id; docker build -q -t b b/app >id; docker run --rm b", "^b\n$")
		w.run("docker build -q -t a b/app >id; docker run --rm a", "^b\n$")

		w.write("-- c/Dockerfile --\nFROM busybox\nCOPY link/*.js link/*.css ^x/* /o/\nCOPY m/*/f d /o/\nCMD ls /o\n-- c/real/a.js --\n-- c/real/b.css --\n-- c/^x/c --\n-- c/shared/f --\n-- c/d/t --\ntool\n")
		w.run(`cd c; ln -s real link; mkdir -p m/a; ln -s ../../shared/f m/a/f; touch "$(printf 'd/e\351')"; setcap cap_net_raw+ep d/t`, "")
		w.run("docker build -q -t c c >id; docker run --rm c", "^a.js\nb.css\nc\ne.\nf\nt\n$")
		w.run("docker cp $(docker create c):/o/t - | grep -ac security.capability", "^1")

		w.write("-- f/Dockerfile --\nFROM busybox\nCOPY . /o/\nCMD ls /o\n")
		w.run(`cd f; for d in $(seq 40); do mkdir $d; touch $d/a $d/b; done; docker build -q -t f . >../id; rm -r [0-9]*`, "")
		w.run("docker build -q -t f f >id; docker run --rm f", "^Dockerfile\n$")

		w.fails("echo f >ignored; ln -s ../../ignored a/app/.dockerignore; docker build a/app", ".dockerignore is a symbolic link to a missing file or to a file outside")
		w.fails("mkdir e; ln -s ../c/Dockerfile e; docker build e", "Dockerfile is a symbolic link to a missing file or to a file outside")
	})
}

func TestBuildx_UsesTheLoginsOfTheClient(t *testing.T) {
	onWorkstations(t, func(w workstation) {
		at := serveRegistry(w, w.node, true)
		w.write("-- base/Dockerfile --\nFROM busybox\nARG V\nENV V=$V\n-- app/Dockerfile --\nFROM " + at + "/base\nRUN echo version $V\n")
		w.run("echo sesame | docker login -u me --password-stdin "+at, "Login Succeeded")
		w.run("docker build --push -t "+at+"/base --build-arg V=1 base; docker rmi "+at+"/base", "pushing")
		w.run("docker build app", " version 1")
		w.run("docker build -q -t "+at+"/base --build-arg V=2 base; docker build app", " version 2")
		w.run("docker build --pull --no-cache app", " version 1")
		w.fails("docker logout "+at+"; docker build --pull app", "denied|authoriz|credentials")
	})
}

func TestBuildx_WorksOverTLSAndSSH(t *testing.T) {
	onWorkstations(t, func(w workstation) {
		w.write(everydayProject)
		w.run("skep credentials add olga --role operator; docker context import olga olga.dockercontext", "")
		const olga = "unset DOCKER_HOST; docker --context olga "
		eventually(w.T, "the port is open", func() bool {
			_, err := w.try(olga + "version")
			return err == nil
		})
		w.run(olga+"build -t by-tls app; "+olga+"run --rm by-tls", "hello world\none")
		w.fails(olga+"build --network host app", "access denied")
		w.fails("printf 'FROM busybox\\nADD http://127.0.0.1:1/x /' >url; "+olga+"build -f url app", "access denied")

		w.write(fmt.Sprintf(`
-- sshd_config --
HostKey %[1]s/key
AuthorizedKeysFile %[1]s/key.pub
StrictModes no
SetEnv DOCKER_HOST=%[2]s PATH=%[3]s
-- bin/ssh --
#!/bin/sh
exec %[4]s -F none -i %[1]s/key -o 'ProxyCommand=%[5]s -i -f %[1]s/sshd_config' -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=%[1]s/known -o LogLevel=ERROR "$@"
`, w.dir, w.node.Host(), filepath.Dir(dockerCLI(w)), needs.Program(w, "ssh"), needs.Program(w, "sshd")))
		w.run("chmod +x bin/ssh; mkdir -p /run/sshd; ssh-keygen -q -t ed25519 -N '' -f key", "")
		w.run("DOCKER_HOST=ssh://localhost docker build -t by-ssh --build-arg WHO=ssh app; docker run --rm by-ssh", "hello ssh\none")
	})
}

func TestBuildx_BuildsForCompose(t *testing.T) {
	onWorkstations(t, func(w workstation) {
		w.write(`
-- compose.yaml --
name: shop
services:
  web:
    build: {context: app, target: web, secrets: [word], additional_contexts: {lib: lib}, cache_from: [shop-web], args: {WHO: web}}
  worker:
    build: {context: app, target: worker}
  inline:
    build: {dockerfile_inline: "FROM busybox\nCMD echo inline"}
secrets:
  word: {file: word}
-- word --
hidden
-- lib/code --
library
-- app/name --
first
-- app/Dockerfile --
FROM busybox AS web
ARG WHO
COPY --from=lib code /
COPY name /
RUN --mount=type=secret,id=word echo $WHO $(cat /code /name /run/secrets/word) >/page
CMD cat /page
FROM busybox AS worker
COPY name /
CMD echo worker $(cat /name)
-- docker-bake.hcl --
target "base" {
  context = "app"
  target = "worker"
}
target "child" {
  dockerfile-inline = "FROM base\nRUN echo child of $(cat /name)"
  contexts = {base = "target:base"}
  tags = ["child"]
}
`)
		out := w.run("docker compose up --build", "web library first hidden")
		contains(w.T, out, "| worker first")
		contains(w.T, out, "| inline")
		w.run("echo second >app/name; docker compose up --build", "web library second hidden")
		w.run("docker buildx bake -f docker-bake.hcl child; docker run --rm child", "child of second.*worker second")
	})
}

// The Dockerfiles are those of the scripts, which check their images in detail.
func TestBuildx_GivesTheSameFilesAsTheClassicRoute(t *testing.T) {
	const list = `docker run --rm -u 0 $image sh -c 'cd /; find . -xdev ! -path "./etc/*" ! -name .dockerenv | sort | xargs stat -c "%N %a %u:%g %F %t:%T";` +
		`find . -xdev -type f ! -path "./etc/*" | sort | xargs md5sum'; docker inspect -f '{{json .Config}}' $image`
	onWorkstations(t, func(w workstation) {
		for _, c := range []struct{ script, prepare, flags string }{
			{script: "build", prepare: "tar czf app/packed.tgz -C app src", flags: "--build-arg WHO=you --label team=a"},
			{script: "build", flags: "--target make"},
			{script: "buildkit", flags: "--target mounts"},
			{script: "buildkit", flags: "--target devices"},
			{script: "buildkit", flags: "--target secrets --secret id=key,src=key --secret id=token,env=HOME"},
			{script: "buildkit", flags: "--target contexts --build-context more=more --build-context base=docker-image://busybox"},
		} {
			archive, err := os.ReadFile("testdata/" + c.script + ".txtar")
			if err != nil {
				w.Fatal(err)
			}
			w.run("rm -rf app more report key", "")
			w.write(string(archive))
			w.run(c.prepare+"\nskep build --no-cache -t classic "+c.flags+" app; docker build --no-cache -t buildx "+c.flags+" app", "")
			w.run("for image in classic buildx; do { "+list+"; } >$image.list; done; diff classic.list buildx.list; grep -c . buildx.list", `^\d\d+`)
		}
	})
}
