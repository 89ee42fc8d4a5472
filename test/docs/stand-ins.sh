#!/usr/bin/env bash
# Stands in for the commands that would change this machine, or call another one. It is linked under
# each of their names. A machine is a directory, $MACHINE, and all of them are in $MACHINES.
set -eu
RELEASE=$(cd -P "$RELEASE" && pwd)

# A packed file holds the path of a built clone, and installing it links that clone.
npm_() {
  case "$*" in
    ci) ;;
    start*) exec node "$RELEASE/dist/scripts/cluster.js" "${@:3}" ;;
    pack*) echo "$RELEASE" >"quorumkv-$(node -p "require('$RELEASE/package.json').version").tgz" ;;
    'root --global') echo "$MACHINE/lib" ;;
    'install --global '*)
      (($# == 3)) || unknown "$@"
      local release program
      release=$(<"$3")
      ln -sfn "$release" "$MACHINE/lib/quorumkv"
      for program in kv kv-server; do ln -sf "$release/bin/$program.js" "$MACHINE/bin/$program"; done
      ;;
    *) unknown "$@" ;;
  esac
}

npx_() { exec node "$RELEASE/bin/$1.js" "${@:2}"; }

# The machine 10.0.0.N is the directory nodeN.
scp_() {
  if [[ $1 =~ ^root@10\.0\.0\.([0-9]):"$MACHINE"/(etc/.*)$ ]]; then
    exec cp "$MACHINES/node${BASH_REMATCH[1]}/${BASH_REMATCH[2]}" "$2"
  fi
  [[ ${*: -1} =~ ^root@10\.0\.0\.([0-9]):("$MACHINE"/(etc/.*))?$ ]] || unknown "$@"
  cp "${@:1:$#-1}" "$MACHINES/node${BASH_REMATCH[1]}/${BASH_REMATCH[3]:-home}"
}

# Runs the real install.sh, but with the paths of this machine in it and in the node's file.
sh_() {
  [[ $1 == */install.sh ]] || exec /bin/sh "$@"
  local script
  script=$(sed -E -e 's#^(etc|units)=\$root/#\1=$MACHINE/#' -e 's#^service_path=.*#service_path=$PATH#' \
    -e 's#^hidden_folders=.*#hidden_folders=#' -e 's#env -i #env #' -e '/^ *#/d' "$1")
  [[ ${script//\$MACHINE\/etc/} != */etc/* ]] || unknown "$1, which names /etc in a new way"
  sed -E -i "s#'/(etc|var)/#'$MACHINE/\1/#" "$2/node.yaml"
  exec /bin/sh -c "$script" "$@"
}

# Runs the installed unit file, without its user and its sandbox.
systemctl_() {
  case "$*" in
    daemon-reload) ;;
    'enable --now quorumkv' | 'start quorumkv') start_service ;;
    'stop quorumkv') stop_service ;;
    'restart quorumkv') stop_service && start_service ;;
    'reload quorumkv') kill -HUP "$(<"$MACHINE/pid")" ;;
    *) unknown "$@" ;;
  esac
}

unit_setting() {
  sed -n -e "s#\([ =]-\?\)/\(etc\|var\)/#\1$MACHINE/\2/#g" -e "s/^$1=-\?//p" \
    "$MACHINE/etc/systemd/system/quorumkv.service"
}

start_service() {
  mkdir -p "$(unit_setting WorkingDirectory)"
  (
    trap '' HUP
    cd "$(unit_setting WorkingDirectory)"
    set -a
    source "$(unit_setting EnvironmentFile)"
    $(unit_setting ExecStart) &
    echo $! >"$MACHINE/pid"
    wait $! || true
    rm "$MACHINE/pid"
  ) </dev/null >>"$MACHINE/journal" 2>&1 &
  until [[ -s $MACHINE/pid ]]; do sleep 0.02; done
}

stop_service() {
  [[ -e $MACHINE/pid ]] || return 0
  kill -TERM "$(<"$MACHINE/pid")"
  while [[ -e $MACHINE/pid ]]; do sleep 0.05; done
}

journalctl_() { cat "$MACHINE/journal"; }
runuser_() { exec "${@:4}"; }
id_() { [[ $1 == -u ]] && echo 0; }
useradd_() { :; }
chown_() { :; }

unknown() {
  echo "stand-ins.sh does not know: ${0##*/} $*" >&2
  exit 127
}

"${0##*/}_" "$@"
