package dispatcher

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store/object"
)

func TestPacker_EncodesOnceAndKeepsLittle(t *testing.T) {
	var p packer
	for i := range 30 {
		rev := &object.Revision{ServiceID: "same"}
		rev.Spec.ContainerSpec = &swarm.ContainerSpec{Image: strings.Repeat("x", maxPacked/10+i)}
		want, errWant := wire.Pack(rev)
		first, errFirst := p.pack(rev)
		second, errSecond := p.pack(rev)
		if err := errors.Join(errWant, errFirst, errSecond); err != nil {
			t.Fatal(err)
		}
		if right, once := reflect.DeepEqual(second, want), &first.Data[0] == &second.Data[0]; !right || !once || len(p.items) > 10 {
			t.Fatalf("revision %d: right %v, encoded once %v, %d kept", i, right, once, len(p.items))
		}
	}
}
