package frameworks

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	fiber2 "github.com/gofiber/fiber/v2"
	adaptor2 "github.com/gofiber/fiber/v2/middleware/adaptor"
	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/adaptor"
	echo4 "github.com/labstack/echo/v4"
	"github.com/labstack/echo/v5"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/httpidem/frameworks/echo4idem"
	"github.com/hapaxkv/hapax/httpidem/frameworks/echoidem"
	"github.com/hapaxkv/hapax/httpidem/frameworks/fiber2idem"
	"github.com/hapaxkv/hapax/httpidem/frameworks/fiberidem"
	"github.com/hapaxkv/hapax/internal/testkit/routertest"
)

type middleware = func(http.Handler) http.Handler

// shop has a handler that writes nothing and returns err, and an error handler that appends a 402 at each call.
type shop struct {
	once     middleware
	log      strings.Builder
	err      error
	outerErr error // what the outer middleware got
	runs     int
}

func newShop(t *testing.T, handlerErr error) *shop {
	s := &shop{err: handlerErr}
	once, err := httpidem.New(httpidem.MemoryHold(), httpidem.Config{SharedScope: true, Log: slog.New(slog.NewTextHandler(&s.log, nil))})
	require.NoError(t, err)
	s.once = once
	return s
}

func (s *shop) pay() error           { s.runs++; return s.err }
func (s *shop) note(err error) error { s.outerErr = err; return err }

func post(h http.Handler) string {
	r, w := httptest.NewRequest("POST", "/", strings.NewReader("{}")), httptest.NewRecorder()
	r.Header.Set(httpidem.KeyHeader, "k")
	h.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body)
}

type setUp func(*shop) http.Handler

func inEcho4(adapt func(middleware) echo4.MiddlewareFunc) setUp {
	return func(s *shop) http.Handler {
		e := echo4.New()
		e.HTTPErrorHandler = func(_ error, c echo4.Context) { c.String(402, "declined") }
		e.Use(func(next echo4.HandlerFunc) echo4.HandlerFunc {
			return func(c echo4.Context) error { return s.note(next(c)) }
		}, adapt(s.once))
		e.POST("/", func(echo4.Context) error { return s.pay() })
		return e
	}
}

func inEcho5(adapt func(middleware) echo.MiddlewareFunc) setUp {
	return func(s *shop) http.Handler {
		e := echo.New()
		e.HTTPErrorHandler = func(c *echo.Context, _ error) { c.String(402, "declined") }
		e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c *echo.Context) error { return s.note(next(c)) }
		}, adapt(s.once))
		e.POST("/", func(*echo.Context) error { return s.pay() })
		return e
	}
}

func inFiber3(adapt func(middleware) fiber.Handler) setUp {
	return func(s *shop) http.Handler {
		app := fiber.New(fiber.Config{ErrorHandler: func(c fiber.Ctx, _ error) error {
			_, err := c.Status(402).WriteString("declined")
			return err
		}})
		app.Use(func(c fiber.Ctx) error { return s.note(c.Next()) }, adapt(s.once))
		app.Post("/", func(c fiber.Ctx) error { return s.pay() })
		return adaptor.FiberApp(app)
	}
}

func inFiber2(adapt func(middleware) fiber2.Handler) setUp {
	return func(s *shop) http.Handler {
		app := fiber2.New(fiber2.Config{ErrorHandler: func(c *fiber2.Ctx, _ error) error {
			_, err := c.Status(402).WriteString("declined")
			return err
		}})
		app.Use(func(c *fiber2.Ctx) error { return s.note(c.Next()) }, adapt(s.once))
		app.Post("/", func(c *fiber2.Ctx) error { return s.pay() })
		return adaptor2.FiberApp(app)
	}
}

var adapters = map[string]setUp{
	"echo4idem": inEcho4(echo4idem.Middleware), "echoidem": inEcho5(echoidem.Middleware),
	"fiber2idem": inFiber2(fiber2idem.Middleware), "fiberidem": inFiber3(fiberidem.Middleware),
}

func TestAnErrorIsStoredAndReachesOuterMiddleware(t *testing.T) {
	for name, build := range adapters {
		s := newShop(t, routertest.BankError{})
		require.Equal(t, "402 declined", post(build(s)), name)
		require.Equal(t, s.err, s.outerErr, name)
		require.Equal(t, "402 declined", post(build(s)), name)
		require.Equal(t, 1, s.runs, name)
		require.Empty(t, s.log.String(), name)
	}
}

func TestTheLogNamesTheAdapterForAFrameworksOwnWrapper(t *testing.T) {
	for name, build := range map[string]setUp{
		"echo4idem": inEcho4(echo4.WrapMiddleware), "echoidem": inEcho5(echo.WrapMiddleware),
		"fiber2idem": inFiber2(adaptor2.HTTPMiddleware),
		"fiberidem":  inFiber3(func(once middleware) fiber.Handler { return adaptor.HTTPMiddleware(once) }), // may be inlined
	} {
		s := newShop(t, routertest.BankError{})
		post(build(s))
		post(build(s))
		require.Equal(t, 1, strings.Count(s.log.String(), name+".Middleware"), name)
		post(adapters[name](s))
		require.Equal(t, 1, s.runs, "%s: after the change to the adapter, the operation has run once", name)
	}
}

func TestACorrectHandlerThatWritesNothingGetsNoWarning(t *testing.T) {
	plain := func(s *shop) http.Handler {
		return s.once(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { s.pay() }))
	}
	correct := []setUp{
		plain, inEcho4(echo4.WrapMiddleware), inEcho5(echo.WrapMiddleware),
		func(s *shop) http.Handler { return adaptor.FiberHandler(adaptor.HTTPHandler(plain(s))) },
		func(s *shop) http.Handler {
			return s.once(adaptor2.FiberHandler(func(*fiber2.Ctx) error { return s.pay() }))
		},
	}
	for _, build := range adapters {
		correct = append(correct, build)
	}
	for i, build := range correct {
		s := newShop(t, nil)
		require.Equal(t, []string{"200 ", "200 "}, []string{post(build(s)), post(build(s))}, i)
		require.Equal(t, 1, s.runs, i)
		require.Empty(t, s.log.String(), i)
	}
}
