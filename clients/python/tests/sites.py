"""Applications with CORS inside the middleware, and a Django project with CSRF and a database."""

import os

import redis
import redis.asyncio

import hapax
from hapax import asgi, wsgi

URL = os.environ["HAPAX_URL"]
ORIGINS = ["https://shop.test", "https://admin.test"]
db = redis.Redis.from_url(URL)
client = hapax.Client(db, timeout=60)


def pay(name):
    return {"runs": db.incr("runs:" + name)}


def around_asgi(app, caller=hapax.SHARED):
    return asgi.IdempotencyMiddleware(
        app, hapax.AsyncClient(redis.asyncio.Redis.from_url(URL), timeout=60), caller=caller
    )


def fastapi():
    from fastapi import FastAPI
    from fastapi.middleware.cors import CORSMiddleware

    app = FastAPI()
    app.post("/pay/{name}")(pay)
    app.add_middleware(
        CORSMiddleware, allow_origins=ORIGINS, allow_methods=["*"], allow_headers=["*"], allow_credentials=True
    )
    app.add_middleware(around_asgi)
    return app


def fastapi_with_cors_outside():
    from fastapi import FastAPI
    from fastapi.middleware.cors import CORSMiddleware

    app = FastAPI()
    app.post("/pay/{name}")(pay)
    app.add_middleware(around_asgi)
    app.add_middleware(
        CORSMiddleware, allow_origins=ORIGINS, allow_credentials=True, expose_headers=["Idempotency-Replayed"]
    )
    return app


def flask():
    from flask import Flask
    from flask_cors import CORS

    app = Flask(__name__)
    app.post("/pay/<name>")(pay)
    CORS(app, origins=ORIGINS, supports_credentials=True)
    app.wsgi_app = wsgi.IdempotencyMiddleware(app.wsgi_app, client, caller=hapax.SHARED)
    return app


def _django(middleware=("corsheaders.middleware.CorsMiddleware", "django.middleware.csrf.CsrfViewMiddleware")):
    from django.conf import settings
    from django.http import JsonResponse
    from django.urls import path
    from django.views.decorators.csrf import csrf_exempt

    global urlpatterns
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "hapax", "HOST": "127.0.0.1"}
    settings.configure(
        ROOT_URLCONF=__name__,
        ALLOWED_HOSTS=["*"],
        SECRET_KEY="test",
        MIDDLEWARE=middleware,
        CORS_ALLOWED_ORIGINS=ORIGINS,
        CORS_ALLOW_CREDENTIALS=True,
        INSTALLED_APPS=["django.contrib.contenttypes"],
        DATABASES={"default": {**database, "PORT": os.environ.get("PGPORT")}},
    )

    def view(request, name):
        return JsonResponse(pay(name))

    urlpatterns = [path("pay/<name>", csrf_exempt(view)), path("form/<name>", view)]


def django_wsgi(caller=hapax.SHARED, **options):
    from django.core.wsgi import get_wsgi_application

    return _django(**options) or wsgi.IdempotencyMiddleware(get_wsgi_application(), client, caller=caller)


def django_asgi(caller=hapax.SHARED):
    from django.core.asgi import get_asgi_application

    return _django() or around_asgi(get_asgi_application(), caller)


def django_without_cors():
    return django_wsgi(middleware=[])


def _accounts():
    from django.contrib.contenttypes.models import ContentType

    return ContentType.objects.values_list("model", flat=True)


def orm_wsgi():
    return django_wsgi(lambda environ: _accounts().get(app_label=environ["HTTP_AUTHORIZATION"]))


def orm_asgi():
    async def caller(scope):
        return await _accounts().aget(app_label=dict(scope["headers"])[b"authorization"].decode())

    return django_asgi(caller)
