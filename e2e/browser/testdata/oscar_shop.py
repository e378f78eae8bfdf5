"""An unchanged django-oscar with the settings of its manual. Arguments: a port, PostgreSQL's folder, the bank's URL."""

import os
import sys
import urllib.request

import django
import oscar
import oscar.defaults
from django.conf import settings
from django.core.management import call_command

port, postgres, bank = sys.argv[1:]

settings.configure(
    **{name: value for name, value in vars(oscar.defaults).items() if name.startswith("OSCAR_")},
    SECRET_KEY="test",
    ALLOWED_HOSTS=[".shop.localhost"],
    ROOT_URLCONF="__main__",
    SITE_ID=1,
    STATIC_URL="/static/",
    MEDIA_ROOT=os.getcwd(),
    EMAIL_BACKEND="django.core.mail.backends.dummy.EmailBackend",
    INSTALLED_APPS=[*oscar.INSTALLED_APPS, "sorl.thumbnail"],
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "HOST": postgres,
            "NAME": "postgres",
            "USER": "hapax",
            "ATOMIC_REQUESTS": True,
        }
    },
    HAYSTACK_CONNECTIONS={"default": {"ENGINE": "haystack.backends.simple_backend.SimpleEngine"}},
    AUTHENTICATION_BACKENDS=["oscar.apps.customer.auth_backends.EmailBackend"],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.common.CommonMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        "django.contrib.messages.middleware.MessageMiddleware",
        "oscar.apps.basket.middleware.BasketMiddleware",
    ],
    TEMPLATES=[
        {
            "BACKEND": "django.template.backends.django.DjangoTemplates",
            "APP_DIRS": True,
            "OPTIONS": {
                "context_processors": [
                    "django.template.context_processors.request",
                    "django.contrib.auth.context_processors.auth",
                    "django.contrib.messages.context_processors.messages",
                    "oscar.apps.search.context_processors.search_form",
                    "oscar.apps.checkout.context_processors.checkout",
                    "oscar.core.context_processors.metadata",
                ]
            },
        }
    ],
    LOGGING={
        "version": 1,
        "handlers": {"stderr": {"class": "logging.StreamHandler"}},
        "root": {"handlers": ["stderr"]},
    },
)
django.setup()


def charge(**_):
    """Oscar leaves the payment to the shop."""
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(bank).close()


def whoami(request):
    if not request.user.is_authenticated:
        return django.http.HttpResponse(status=401)
    return django.http.HttpResponse(status=204, headers={"Hapax-Caller": str(request.user.pk)})


def fill_the_catalogue():
    model = django.apps.apps.get_model
    downloads = model("catalogue.ProductClass").objects.create(name="File", requires_shipping=False, track_stock=False)
    partner = model("partner.Partner").objects.create(name="Publisher")
    for title in ["Atlas", "Novel"]:
        product = model("catalogue.Product").objects.create(title=title, product_class=downloads)
        model("partner.StockRecord").objects.create(product=product, partner=partner, partner_sku=title, price=49)


urlpatterns = [
    django.urls.path("whoami", whoami),
    django.urls.path("", django.urls.include(django.apps.apps.get_app_config("oscar").urls[0])),
]
oscar.core.loading.get_class("checkout.signals", "pre_payment").connect(charge)
call_command("migrate", verbosity=0)
fill_the_catalogue()
call_command("runserver", "--noreload", "--insecure", "127.0.0.1:" + port)
