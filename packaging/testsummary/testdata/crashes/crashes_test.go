package crashes

import (
	"os"
	"testing"
)

func TestExits(t *testing.T) {
	t.Log("last words")
	os.Exit(3)
}
