"""Renders deploy/kubernetes like `kubectl kustomize`, with only the features used there: resources, merge patches and images. Debian's
`kubectl` is too old for some of them. The suite `pods` compares both results if a `kubectl` is available."""

import os
import re

import yaml

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
FOLDER = os.path.join(ROOT, "deploy", "kubernetes")
MERGED_BY = {"containers": "name", "env": "name", "volumes": "name", "volumeMounts": "mountPath"}


def _load(path):
    with open(path, encoding="utf-8") as file:
        return list(yaml.safe_load_all(file))


def _merge(into, patch, name=""):
    """A strategic merge patch: the lists in MERGED_BY are merged by key, with the patch's new entries first."""
    if isinstance(into, dict) and isinstance(patch, dict):
        merged = dict(into)
        for key, value in patch.items():
            merged[key] = _merge(into[key], value, key) if key in into else value
        return merged
    if name in MERGED_BY and isinstance(into, list):
        by = MERGED_BY[name]
        there = {entry[by]: entry for entry in into}
        new = [entry for entry in patch if entry[by] not in there]
        changed = {entry[by]: _merge(there[entry[by]], entry) for entry in patch if entry[by] in there}
        return new + [changed.get(entry[by], entry) for entry in into]
    return patch


def _set_images(node, images):
    if isinstance(node, dict):
        for image in images:
            if node.get("image") == image["name"]:
                node["image"] = "%s:%s" % (image["newName"], image["newTag"])
    for value in node.values() if isinstance(node, dict) else node if isinstance(node, list) else ():
        _set_images(value, images)


def identity(document):
    return document["kind"], document["metadata"]["name"]


def render(folder):
    """Returns {(kind, name): document}."""
    (wanted,) = _load(os.path.join(folder, "kustomization.yaml"))
    unknown = set(wanted) - {"apiVersion", "kind", "resources", "patches", "images"}
    assert not unknown, "%s: this reads no %s" % (folder, unknown)
    documents = {}
    for resource in wanted["resources"]:
        path = os.path.normpath(os.path.join(folder, resource))
        documents.update(render(path) if os.path.isdir(path) else {identity(document): document for document in _load(path)})
    for patch in wanted.get("patches", ()):
        for document in [yaml.safe_load(patch["patch"])] if "patch" in patch else _load(os.path.join(folder, patch["path"])):
            documents[identity(document)] = _merge(documents[identity(document)], document)
    _set_images(list(documents.values()), wanted.get("images", ()))
    return documents


def examples(page):
    """Returns {kind: document} for the YAML examples on a page of the manual. An example without a kind has the key None."""
    with open(os.path.join(ROOT, page), encoding="utf-8") as file:
        blocks = re.findall(r"^```yaml\n(.*?)^```$", file.read(), re.M | re.S)
    return {document.get("kind"): document for document in map(yaml.safe_load, blocks)}
