package runspec_test

import (
	"fmt"
	"strings"
	"testing"

	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/container"

	"skep/exec/runspec"
)

func TestMerge_TakesTheConfigsThatDockerTakes(t *testing.T) {
	var img dockerspec.DockerOCIImageConfig
	img.Cmd = []string{"c"}
	img.ExposedPorts = map[string]struct{}{"80-82/udp": {}, "90": {}, "$PORT/tcp": {}, "": {}}
	img.Volumes = map[string]struct{}{"data": {}, "/logs/": {}}
	c, err := runspec.Merge(container.Config{}, img)
	if got := fmt.Sprint(c.ExposedPorts, c.Volumes); err != nil || got != "map[80/udp:{} 81/udp:{} 82/udp:{} 90/tcp:{}] map[/data:{} /logs/:{}]" {
		t.Errorf("got %s, %v", got, err)
	}

	for i := range 1000 {
		img.ExposedPorts[fmt.Sprintf("%d-65535", i)] = struct{}{}
	}
	if _, err = runspec.Merge(container.Config{}, img); err == nil || !strings.Contains(err.Error(), "exposes more than") {
		t.Errorf("got %v", err)
	}
}
