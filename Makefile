# Shortcuts; npm does the work.

PID := data/cluster.pid
LOG := data/cluster.log

.PHONY: build run stop test image

build: ## installs and compiles
	test -d node_modules || npm ci --ignore-scripts
	npm run build

run: ## three nodes in the background, on ports 8080, 8090 and 8100
	@mkdir -p data
	@if [ -f $(PID) ] && kill -0 $$(cat $(PID)) 2>/dev/null; then echo 'The cluster runs already: make stop'; exit 1; fi
	@nohup npm start -- --logs > $(LOG) 2>&1 < /dev/null & echo $$! > $(PID)
	@echo 'Starting; its log is $(LOG).'
	@until curl -sf localhost:8080/readyz > /dev/null; do \
	  kill -0 $$(cat $(PID)) 2>/dev/null || { tail -n 20 $(LOG); rm -f $(PID); exit 1; }; sleep 1; done
	@echo 'The cluster is ready: http://localhost:8080'

stop: ## stops them
	@test -f $(PID) || { echo 'No cluster was started by make run.'; exit 1; }
	@kill -TERM $$(cat $(PID)) 2>/dev/null || true
	@while kill -0 $$(cat $(PID)) 2>/dev/null; do sleep 0.2; done
	@rm -f $(PID)
	@echo 'The cluster is stopped.'

test:
	npm test

image: ## the container image `quorumkv`
	docker build -t quorumkv .
