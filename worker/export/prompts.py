"""Makes a classifier of a model like CLIP. Its text half runs once, here; the classifier has the image half and the texts' embeddings."""

from typing import Any

import hub_nets
import torch
from net_sources import Refused

#: By `model_type`: whether the model was trained on texts that are padded to their full length, without a mask.
PADS = {"clip": False, "siglip": True}


class Classifier(torch.nn.Module):  # type: ignore[misc]
    """Gives the library's `logits_per_image`. A class with several prompts has the mean of their embeddings, as in CLIP's paper."""

    def __init__(self, model: str, prompts: list[list[str]]) -> None:
        import transformers

        super().__init__()
        kind = hub_nets.config_of(model).get("model_type")
        if kind not in PADS:
            raise Refused(f"--prompts needs a CLIP or SigLIP model with both its halves, but its type is {kind!r}")
        name, source = hub_nets.for_transformers(model)
        whole, loaded = transformers.AutoModel.from_pretrained(
            name, dtype=torch.float32, use_kernels=False, attn_implementation="eager", output_loading_info=True, **source
        )
        if missing := sorted(loaded["missing_keys"]):
            raise Refused(f"its weights lack {', '.join(missing[:3])} ({len(missing)} arrays in all)")
        tokenizer = tokenizer_of(model)
        check_distinct(tokenizer, prompts)
        with torch.no_grad():
            means = [torch.cat([embedding(whole, tokenizer, text, PADS[kind]) for text in texts]).mean(0) for texts in prompts]
            self.texts = torch.nn.functional.normalize(torch.stack(means)).T * whole.logit_scale.exp()
        self.bias = float(getattr(whole, "logit_bias", 0))
        self.whole = whole

    def forward(self, pictures: torch.Tensor) -> torch.Tensor:
        images = self.whole.get_image_features(pixel_values=pictures).pooler_output
        return images / (images * images).sum(1, keepdim=True).sqrt() @ self.texts + self.bias


def tokenizer_of(model: str) -> Any:
    import transformers

    # Without these, transformers makes up a tokenizer that knows no word.
    if not (hub_nets.settings(model, "tokenizer_config.json") or hub_nets.settings(model, "tokenizer.json")):
        raise Refused("it has no tokenizer, which --prompts needs; save its processor into the same folder")
    name, source = hub_nets.for_transformers(model)
    return transformers.AutoTokenizer.from_pretrained(name, **source)


def check_distinct(tokenizer: Any, prompts: list[list[str]]) -> None:
    """Tokenizers drop case and some signs. Of two classes that then read the same, the second could never win."""
    seen: dict[frozenset[tuple[int, ...]], str] = {}
    for texts in prompts:
        read = frozenset(tuple(tokenizer(text).input_ids) for text in texts)
        if read in seen:
            raise Refused(f"the model reads the prompts {seen[read]!r} and {texts[0]!r} as the same; each must describe one class")
        seen[read] = texts[0]


def embedding(whole: Any, tokenizer: Any, text: str, pads: bool) -> torch.Tensor:
    most = whole.config.text_config.max_position_embeddings
    tokens = tokenizer([text], return_tensors="pt", **({"padding": "max_length", "max_length": most} if pads else {})).input_ids
    if tokens.shape[1] > most:
        raise Refused(f"the prompt {text[:60]!r} has {tokens.shape[1]} tokens, but the model reads at most {most}; shorten it")
    return torch.nn.functional.normalize(whole.get_text_features(input_ids=tokens).pooler_output)
