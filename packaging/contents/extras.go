package contents

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Extras says what the image for all machines has besides the modules of generic.txt.
type Extras struct {
	// Modules are further modules, in the form of generic.txt.
	Modules []string
	// Firmware are the packages in which the modules' firmware is looked for.
	Firmware []string
	// Omitted are the beginnings of the paths below lib/firmware that are left out.
	Omitted []string
}

// usualFirmware has the firmware of the usual network cards and disk controllers.
var usualFirmware = []string{
	"firmware-bnx2", "firmware-bnx2x", "firmware-intel-misc", "firmware-misc-nonfree", "firmware-qlogic", "firmware-realtek",
}

// options are the heavy parts. An option adds its modules and packages, and its Omitted are
// left out unless it is chosen: the download must stay below 96 MB.
var options = map[string]Extras{
	"amd-graphics":   {Modules: []string{"drivers/gpu/drm/amd/"}, Firmware: []string{"firmware-amd-graphics"}},
	"intel-graphics": {Modules: []string{"drivers/gpu/drm/i915/", "drivers/gpu/drm/xe/"}, Firmware: []string{"firmware-intel-graphics"}},
	"firmware": {
		Firmware: []string{"firmware-cavium", "firmware-myricom", "firmware-netxen"},
		Omitted: []string{
			"cbfw-", "ctfw-", "ct2fw-", // Brocade
			"cxgb4/t4fw",                                                                  // Chelsio's T4 also starts with the firmware in its flash
			"bnx2x/bnx2x-e1-7.13.15", "bnx2x/bnx2x-e1h-7.13.15", "bnx2x/bnx2x-e2-7.13.15", // the driver prefers a newer one
		},
	},
	"microcode": {Omitted: []string{
		"intel-ucode/06-ad-", "intel-ucode/06-ae-", "intel-ucode/06-af-", // Xeon 6
		// Xeon Max. The update in 06-8f-07 serves all other Sapphire Rapids.
		"intel-ucode/06-8f-04", "intel-ucode/06-8f-05", "intel-ucode/06-8f-06", "intel-ucode/06-8f-08",
		"intel-ucode/06-6a-05",                     // an early stepping of Ice Lake's Xeon
		"intel-ucode/06-66-", "intel-ucode/06-7e-", // Cannon Lake and Ice Lake for laptops
	}},
}

// With returns the extras of an image with these options. "graphics" means both makers'.
func With(names ...string) (Extras, error) {
	chosen := map[string]bool{}
	for _, name := range names {
		if _, ok := options[name]; !ok && name != "graphics" {
			return Extras{}, fmt.Errorf("the image has no option %q; want graphics, %s", name, strings.Join(slices.Sorted(maps.Keys(options)), ", "))
		}
		chosen[name] = true
	}
	e := Extras{Firmware: slices.Clone(usualFirmware)}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if o := options[name]; chosen[name] || chosen["graphics"] && strings.HasSuffix(name, "-graphics") {
			e.Modules = append(e.Modules, o.Modules...)
			e.Firmware = append(e.Firmware, o.Firmware...)
		} else {
			e.Omitted = append(e.Omitted, o.Omitted...)
		}
	}
	return e, nil
}

// Omits reports whether a file, named by its path below lib/firmware, is left out.
func (e Extras) Omits(name string) bool {
	return slices.ContainsFunc(e.Omitted, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
