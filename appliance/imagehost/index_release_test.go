package imagehost_test

import (
	"testing"
	"time"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/appliance/wire"
	"skep/exec/imagetag"
)

func TestRelease_LeavesOneCopy(t *testing.T) {
	built := image(1, "app:1")
	built.Descriptor.MediaType = ocispec.MediaTypeImageManifest
	unnamed, pulled := built, built
	unnamed.Names = nil
	pulled.Descriptor.Annotations = map[string]string{imagetag.InRegistry: "true"}
	later := time.Now().Add(time.Hour)
	for _, tt := range []struct {
		name  string
		other wire.Image
		at    time.Time
		want  bool
	}{
		{"another copy", built, later, true},
		{"no copy", image(2, "app:1"), later, false},
		{"a copy without the tag", unnamed, later, false},
		{"a copy that goes without a release", pulled, later, false},
		{"an index, maybe for another platform", image(1, "app:1"), later, false},
		{"a new leader", built, time.Now(), false},
	} {
		d := open()
		d.Set("w1", has(built))
		d.Set("w2", has(tt.other))
		if got := d.Release("w1", id(1), built.Names, tt.at); got != tt.want {
			t.Errorf("%s: released: %v", tt.name, got)
		}
		d.Set("w1", has(built)) // a new session, before the image is removed
		if tt.want && d.Release("w2", id(1), built.Names, tt.at.Add(time.Minute)) {
			t.Errorf("%s: both copies were released", tt.name)
		}
	}
}
