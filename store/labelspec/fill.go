package labelspec

// The steps of a fill. The first three are values of the label.
const (
	// FillDeclared gets no home, because services that are yet to come may need it beside others.
	FillDeclared = "declared"
	// FillPlaced gets the home that its tasks would give it.
	FillPlaced = "placed"
	// FillCopying may have a part of its files.
	FillCopying = "copying"
	FillDone    = "done"
)
