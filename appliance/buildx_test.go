package appliance_test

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
	buildx   = flag.String("buildx", "", "path of the program docker-buildx, for TestBuildx")
	buildkit = flag.String("buildkit", "", "archive of the image moby/buildkit:buildx-stable-1, for TestBuildx")
)

// TestBuildx builds an image with the driver docker-container, and runs it.
func TestBuildx(t *testing.T) {
	if *buildx == "" || *buildkit == "" {
		needs.Extra(t, "it needs -buildx and -buildkit")
	}
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.Form(t, "m1")
	docker, x := s.Node(t, "m1").CLI(t, dockerCLI(t)), s.Node(t, "m1").CLI(t, *buildx)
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

// TestBuildx_UsersAreToldWhatToType runs docker build with the plugin, on a node that reaches no
// registry. It needs no BuildKit.
func TestBuildx_UsersAreToldWhatToType(t *testing.T) {
	if *buildx == "" {
		needs.Extra(t, "it needs -buildx")
	}
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.Form(t, "m1")
	n, dir := s.Node(t, "m1"), t.TempDir()
	// typed runs a line of the shell in the node's network.
	typed := func(line string) string {
		cmd := n.Command("sh", "-c", "cd "+dir+" && "+line)
		cmd.Env = []string{
			"PATH=" + filepath.Dir(dockerCLI(t)) + ":" + os.Getenv("PATH"), "HOME=" + dir, "DOCKER_HOST=" + n.Host(),
			"SKEP=" + nodeBinary(t), "BUILDX=" + *buildx,
		}
		var out []byte
		err := n.Do(func() (failed error) {
			out, failed = cmd.CombinedOutput()
			return failed
		})
		t.Logf("$ %s\n%s(%v)", line, out, err)
		return string(out)
	}
	typed(`mkdir -p app .docker/cli-plugins && ln -s "$BUILDX" .docker/cli-plugins/docker-buildx`)
	typed(`printf 'FROM scratch\nCOPY Dockerfile /\n' >app/Dockerfile`)
	typed(`"$SKEP" credentials one --user ann --host ` + n.Addr.String() + ` --node-file ` + n.Path("swarm.yaml"))
	n.Stop(t)
	n.Start(t)
	typed(`"$SKEP" credentials one --user olga --role operator --output olga.tar && docker context import olga olga.tar`)
	const advice = "export DOCKER_BUILDKIT=0"

	contains(t, typed("docker build -t app app"), advice)
	contains(t, typed("DOCKER_BUILDKIT=0 docker build -t app app"), "Successfully tagged app:latest")

	// With the image on the node, buildx gets as far as its privileged container.
	typed("docker tag app moby/buildkit:buildx-stable-1")
	contains(t, typed("unset DOCKER_HOST; docker --context olga build -t app app"), advice)
	contains(t, typed("unset DOCKER_HOST; DOCKER_BUILDKIT=0 docker --context olga build -t app app"), "Successfully tagged app:latest")
}
