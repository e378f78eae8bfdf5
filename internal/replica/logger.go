package replica

import "fmt"

// logger passes on what the library finds wrong. It repeats what the server logs otherwise.
type logger struct {
	logf func(format string, args ...any)
}

func (l logger) Debug(...any)                   {}
func (l logger) Debugf(string, ...any)          {}
func (l logger) Info(...any)                    {}
func (l logger) Infof(string, ...any)           {}
func (l logger) Warning(...any)                 {}
func (l logger) Warningf(string, ...any)        {}
func (l logger) Error(v ...any)                 { l.logf("consensus: %s", fmt.Sprint(v...)) }
func (l logger) Errorf(format string, v ...any) { l.logf("consensus: "+format, v...) }
func (l logger) Fatal(v ...any)                 { panic(fmt.Sprint(v...)) }
func (l logger) Fatalf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
func (l logger) Panic(v ...any)                 { panic(fmt.Sprint(v...)) }
func (l logger) Panicf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
