# shellcheck shell=bash
# Puts a Python with the packages of requirements.txt first on the PATH, and installs them if they aren't in the cache.
# It is sourced from the repository's directory.

# shellcheck source=tests/kafka/cache.sh
. tests/kafka/cache.sh

ci_python_dir=$(python3 -VV | cached ci-python - .ci/requirements.txt)
fill_once "$ci_python_dir" install_pip .ci/requirements.txt
PATH=$ci_python_dir/bin:$PATH
