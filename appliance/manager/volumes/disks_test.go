package volumes

import (
	"slices"
	"testing"

	"skep/store/labelspec"
	"skep/store/object"
)

func TestDisks_DistrustAnInventoryFromTheMiddleOfAFill(t *testing.T) {
	v := &object.Volume{Home: "a", Labels: map[string]string{labelspec.Fill: labelspec.FillCopying}}
	d, all, home := newDisks(), slices.Values([]*object.Volume{v}), place{v.ID, v.Home}
	d.noteFills(all)
	during := nodeInventory{began: d.tick()}
	clear(v.Labels)
	d.noteFills(all)
	if d.put("a", during); d.known(home) {
		t.Error("an inventory that was requested during the fill is valid")
	}
	d.put("a", nodeInventory{began: d.tick()})
	if d.noteFills(all); !d.known(home) {
		t.Error("an inventory that was requested after the fill is not valid")
	}
}
