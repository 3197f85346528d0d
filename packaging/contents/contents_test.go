package contents_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"skep/net/modules"
	"skep/packaging/contents"
)

// database is of a kernel that has these modules.
func database(t *testing.T, files []string) *modules.Database {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "modules.dep"), []byte(strings.Join(files, ":\n")+":\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	db, err := modules.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// required are the files of a kernel that has nothing else.
func required(t *testing.T) (files []string) {
	t.Helper()
	list, err := os.ReadFile("required.txt")
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq(regexp.MustCompile(`(?m)#.*$|\?\w+`).ReplaceAllString(string(list), "")) {
		files = append(files, "kernel/any/"+name+".ko.xz")
	}
	return files
}

func TestRequired_NamesWhatTheKernelLacks(t *testing.T) {
	files := required(t)
	got, err := contents.Required(database(t, files))
	if err != nil || len(got) != len(files) {
		t.Errorf("%d files, %v; want %d", len(got), err, len(files))
	}
	files = slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "/nft_numgen.ko.xz") })
	if _, err := contents.Required(database(t, files)); err == nil || !strings.Contains(err.Error(), "module nft_numgen is not in") {
		t.Errorf("got %v", err)
	}
}

func TestGeneric_GoesByPlaceInTheSource(t *testing.T) {
	files := required(t)
	db := database(t, append(files,
		"kernel/drivers/net/ethernet/intel/igb/igb.ko.xz",
		"kernel/drivers/net/wireless/ath/ath9k/ath9k.ko.xz",
		"kernel/sound/core/snd.ko.xz"))
	got, err := contents.Generic(db)
	if err != nil || len(got) != len(files)+1 || !slices.Contains(got, "kernel/drivers/net/ethernet/intel/igb/igb.ko.xz") {
		t.Errorf("%d files, %v; want %d and igb", len(got), err, len(files))
	}
}

func TestLocked_HasAHashOfEachPackage(t *testing.T) {
	ps := contents.Locked()
	for _, p := range ps {
		if len(p.SHA256) != 64 {
			t.Errorf("%v", p)
		}
	}
	if len(ps) < 10 {
		t.Errorf("%d packages", len(ps))
	}
}

func TestWith_AddsWhatIsNamed(t *testing.T) {
	const xeon6 = "intel-ucode/06-ad-01"
	if plain, err := contents.With(); err != nil || !plain.Omits(xeon6) || plain.Modules != nil {
		t.Errorf("without options: %+v, %v", plain, err)
	}
	all, err := contents.With("graphics", "microcode", "firmware")
	if err != nil || all.Omitted != nil || !slices.Contains(all.Firmware, "firmware-amd-graphics") {
		t.Errorf("with all options: %+v, %v", all, err)
	}
	for _, name := range all.Firmware {
		if !slices.ContainsFunc(contents.Locked(), func(p contents.Package) bool { return p.Name == name }) {
			t.Errorf("packages.lock lacks %s", name)
		}
	}
	if _, err := contents.With("sound"); err == nil || !strings.Contains(err.Error(), `"sound"; want graphics`) {
		t.Errorf("got %v", err)
	}
}
