package refused

import (
	"os"
	"testing"

	"skep/store/needs"
)

func TestMain(m *testing.M) { os.Exit(needs.MissingForAll(m, "needs namespaces")) }

func TestOne(t *testing.T) { t.Error("it ran") }
func TestTwo(t *testing.T) { t.Error("it ran") }
