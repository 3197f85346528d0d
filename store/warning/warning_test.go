package warning

import (
	"go/ast"
	"go/parser"
	"go/token"
	"testing"
)

func TestID_DependsOnCodeAndSubjectOnly(t *testing.T) {
	w := Once(JobRetriedForever, "shop_migrate", "job %s is retried forever", "shop_migrate")
	if got, stored := w.ID(), "bb271759e79a4caa"; got != stored {
		t.Errorf("the ID is %s, but stacks have stored %s", got, stored)
	}
	for name, tt := range map[string]struct {
		other  Warning
		isSame bool
	}{
		"reworded":        {other: Once(JobRetriedForever, "shop_migrate", "nothing limits the retries"), isSame: true},
		"another subject": {other: Once(JobRetriedForever, "shop_seed", "%s", w.Text)},
		"another code":    {other: Once(JobStopped, "shop_migrate", "%s", w.Text)},
	} {
		if sameID, has := tt.other.ID() == w.ID(), (List{w}).Has(tt.other); sameID != tt.isSame || has != tt.isSame {
			t.Errorf("%s: same ID: %v, Has: %v, want %v", name, sameID, has, tt.isSame)
		}
	}
}

// Of two warnings with one code, a deploy would take the second for a repetition of the first.
func TestCodes_AreUnique(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "codes.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]string{}
	for node := range ast.Preorder(file) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok {
			continue
		}
		name, code := spec.Names[0].Name, spec.Values[0].(*ast.BasicLit).Value
		if other, taken := names[code]; taken {
			t.Errorf("%s and %s both have the code %s", other, name, code)
		}
		names[code] = name
	}
	if len(names) == 0 {
		t.Error("codes.go has no codes")
	}
}
