package swarmtest

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

var (
	buildx   = flag.String("buildx", "", "paths of the program docker-buildx, newest first, separated by commas")
	composes = flag.String("build-composes", "", "paths of the program docker-compose, one for each of -buildx")
	buildkit = flag.String("buildkit", "", "archive of the image moby/buildkit:buildx-stable-1, for TestBuildx")
)

// TestBuildx builds an image with the driver docker-container, and runs it.
func TestBuildx(t *testing.T) {
	if *buildx == "" || *buildkit == "" {
		needs.Extra(t, "it needs -buildx and -buildkit: run make test-tools")
	}
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.Form(t, "m1")
	docker, x := s.Node(t, "m1").CLI(t, dockerCLI(t)), s.Node(t, "m1").CLI(t, strings.Split(*buildx, ",")[0])
	docker.Run("load", "-i", *buildkit)
	// buildx pulls first, and then takes the image that the node has.
	docker.Run("tag", "moby/buildkit:buildx-stable-1", "127.0.0.1:1/buildkit")
	busybox, err := os.ReadFile(needs.Program(t, "busybox"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"sh": string(busybox), "word": "hidden\n", "buildkitd.toml": "debug = true\n",
		"Dockerfile": "FROM scratch AS base\nCOPY sh /bin/sh\nFROM base AS work\n" +
			"RUN --mount=type=secret,id=word read w </run/secrets/word; echo echo built with $w >/script\n" +
			"FROM base\nCOPY --from=work /script /\nCMD . /script\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Log(x.Run(strings.Fields("create --name skep --driver docker-container --driver-opt image=127.0.0.1:1/buildkit --use --bootstrap --buildkitd-config " + dir + "/buildkitd.toml")...))
	build := strings.Fields("build --load -t built --secret id=word,src=" + dir + "/word " + dir)
	t.Log(x.Run(build...))
	contains(t, docker.Run("run", "--rm", "built"), "built with hidden")
	x.Run("stop")
	contains(t, x.Run(build...), "CACHED")
	x.Run("rm")
	if left := docker.Run("ps", "-aq") + docker.Run("volume", "ls", "-q"); left != "" {
		t.Errorf("left %s", left)
	}
}
