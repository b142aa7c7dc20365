package smrcloud

import "testing"

func TestAnApplicationIsAtomicUnlessItSaysOtherwiseOrHasAMemory(t *testing.T) {
	withMemory := func(app *Application) *Application {
		app.Memory(nil, nil)
		return app
	}
	for app, want := range map[*Application]bool{
		New("plain"):                     true,
		NewNonAtomic("with locks"):       false,
		withMemory(New("memory")):        false,
		withMemory(NewAtomic("refused")): true,
	} {
		serve(t, app)
		if got := app.declaration; got.Atomic != want || got.Version != protocolVersion {
			t.Errorf("got %v, want atomic: %v", got, want)
		}
	}
}
