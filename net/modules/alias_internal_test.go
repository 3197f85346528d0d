// SPDX-License-Identifier: Apache-2.0

package modules

import "testing"

func TestMatch(t *testing.T) {
	for _, one := range []struct {
		pattern, name string
		want          bool
	}{
		{"acpi*:PNP0C0C:*", "acpi:PNP0C0C:", true},
		{"acpi*:PNP0C0C:*", "acpi:PNP0C0E:", false},
		{"usb:v*p*d*dc*dsc*dp*ic08isc0[0-6]ip50in*", "usb:v1p2d3dc0dsc0dp0ic08isc06ip50in00", true},
		{"usb:v*p*d*dc*dsc*dp*ic08isc0[0-6]ip50in*", "usb:v1p2d3dc0dsc0dp0ic08isc07ip50in00", false},
		{"usb:v*d0[!0-2]*", "usb:v1d03", true},
		{"usb:v*d0[^0-2]*", "usb:v1d02", false},
		{"a*b*c", "aXXbYYcZ", false},
		{"a*b*c", "aXbXbYc", true},
		{"*", "", true},
		{"", "", true},
		{"", "a", false},
		{"?", "", false},
		{"of:N*T*Cvirtio,mmio*", "of:Nvirtio_mmio/1T(null)Cvirtio,mmioX", true},
		{"fs-overlay", "fs_overlay", true},
		{"a[b", "a[b", true},
		{"pci:v00001AF4d*sv*sd*bc*sc*i*", "pci:v00001AF4d00001000sv00001AF4sd00000001bc02sc00i00", true},
	} {
		if got := match(one.pattern, one.name); got != one.want {
			t.Errorf("match(%q, %q) = %t", one.pattern, one.name, got)
		}
	}
}
