# Installing and packaging. A part of the Makefile.

PREFIX ?= /usr/local
SYSCONFDIR ?= /etc/holdfast
UNITDIR ?= $(PREFIX)/lib/systemd/system
ZSHDIR ?= $(PREFIX)/share/zsh/site-functions
# The service's user: one that systemd makes for it, or User=name.
SERVICE_USER ?= DynamicUser=yes
DESTDIR ?=

.PHONY: install deb client-packages
# An existing configuration stays.
install: build ## PREFIX=/usr/local SYSCONFDIR=/etc/holdfast DESTDIR=
	@readelf -d $(BIN) | grep -qF '[$$ORIGIN/../lib/holdfast]' || \
	  { echo '$(COMPILER) adds its own folder to the rpath. See docs/installing.md#gcc-16-and-python-315' >&2; exit 1; }
	install -D -m 755 $(BIN) $(DESTDIR)$(PREFIX)/bin/holdfast
	install -D -s -m 644 -t $(DESTDIR)$(PREFIX)/lib/holdfast $(RUNTIME)
	install -m 644 deps/gcc-runtime.txt $(DESTDIR)$(PREFIX)/lib/holdfast
	test -e $(DESTDIR)$(SYSCONFDIR)/holdfast.yaml || \
	  install -D -m 640 conf/holdfast.yaml $(DESTDIR)$(SYSCONFDIR)/holdfast.yaml
	install -d -m 700 $(DESTDIR)$(SYSCONFDIR)/private
	install -D -m 755 utils/service-files $(DESTDIR)$(PREFIX)/lib/holdfast/service-files
	install -d $(DESTDIR)$(UNITDIR)
	for unit in holdfast.service holdfast@.service; do \
	  sed -e 's|@BINDIR@|$(PREFIX)/bin|' -e 's|@SYSCONFDIR@|$(SYSCONFDIR)|' \
	    -e 's|@LIBDIR@|$(PREFIX)/lib/holdfast|' -e 's|@SERVICE_USER@|$(SERVICE_USER)|' utils/$$unit \
	    > $(DESTDIR)$(UNITDIR)/$$unit || exit 1; \
	done
	for page in holdfast.1 holdfast.yaml.5 holdfast-commands.7; do \
	  folder=$(DESTDIR)$(PREFIX)/share/man/man$${page##*.}; \
	  install -d $$folder && $(BIN) --print-manual $$page > $$folder/$$page || exit 1; \
	done
	install -d $(DESTDIR)$(PREFIX)/share/bash-completion/completions $(DESTDIR)$(ZSHDIR)
	$(BIN) --print-completion bash > $(DESTDIR)$(PREFIX)/share/bash-completion/completions/holdfast
	$(BIN) --print-completion zsh > $(DESTDIR)$(ZSHDIR)/_holdfast

# build/deb/holdfast_….deb and holdfast-tools_….deb, for the release of Debian that this runs on.
deb: ## Debian packages of the tuned server and of its tools, in build/deb; or TUNED=no
	@deps/install.sh deb
	@$(MAKE) TUNED=$(TUNED) build
	TUNED=$(TUNED) utils/debian/build $(BIN) $(BUILD)/deb

client-packages: ## the libraries for Python, Node.js, Go and Java, in build/client-packages
	utils/clients/build-packages $(BUILD)/client-packages
