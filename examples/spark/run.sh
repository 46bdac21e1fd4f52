#!/usr/bin/env bash
# Usage: run.sh BOOTSTRAP_SERVERS CHECKPOINT_DIRECTORY
#
# Runs the job in Spark's local mode. With --install, only installs it.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=../common.sh
. "$here/../common.sh"

[[ $# == 2 || ${1-} == --install ]] || die "usage: $0 BOOTSTRAP_SERVERS CHECKPOINT_DIRECTORY"

python=$("$REPOSITORY/tools/python.sh")

install_pyspark() { # directory
    echo "installing Apache Spark from PyPI"
    # The interpreter may have pip only in a virtual environment.
    "$python" -m venv "$1/installer" &&
        "$1/installer/bin/pip" install --quiet --disable-pip-version-check --no-compile \
            --requirement "$here/requirements.txt" --target "$1" &&
        rm -r "$1/installer"
}

packages=$(cache_path pyspark <"$here/requirements.txt")
create_once "$packages" install_pyspark
connector=$(maven_jars "$here")
[[ $1 != --install ]] || exit 0

export SPARK_HOME=$packages/pyspark SPARK_LOCAL_IP=127.0.0.1 PYSPARK_PYTHON=$python
export PYTHONPATH=$packages
# The default of 200 shuffle partitions is meant for a cluster.
exec "$SPARK_HOME/bin/spark-submit" --master 'local[2]' \
    --jars "$(printf '%s\n' "$connector"/*.jar | paste -sd , -)" \
    --conf spark.sql.shuffle.partitions=2 --conf spark.ui.enabled=false \
    --conf spark.log.level=WARN "$here/revenue.py" "$@"
