package apiclient

import "testing"

func TestPrintable_DropsColoursAndDefusesTheRest(t *testing.T) {
	if got := Printable("\x1b[1;31mfatal\x1b[0m\x1b[K \x1b[2J"); got != "fatal ?[2J" {
		t.Errorf("got %q", got)
	}
}
