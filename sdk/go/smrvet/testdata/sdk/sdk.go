// Package smrcloud has the names of the SDK that the analysis knows.
package smrcloud

type Context struct{}

func (*Context) Now() int      { return 0 }
func (*Context) NewID() string { return "" }

type Application struct{}

func (*Application) Memory(snapshot, restore func() any) {}
func (*Application) Command(func(*Context) any)          {}
