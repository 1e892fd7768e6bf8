/** A JPEG, PNG, WebP, GIF, BMP or TIFF file, such as a photo chosen by the user, or the pixels of a canvas. */
export type Image = Blob | ImageData;

export interface Target {
    /** The format of the net, such as "1x1-b32-k8-q50". */
    format: string;
    /** Size to scale the image to: 1 to 4096 pixels per side. A single number applies to both sides. */
    size: number | { height: number; width: number };
    /** 1 (grey) or 3 (colour, the default). */
    channels?: number;
    /** What happens to an image of other proportions: "stretch" (the default), "crop", "pad", or what the net's package says. */
    fit?: string;
}

/**
 * Encodes an image as an `.ic` file, which contains exactly the integers that the net was trained on. This takes some time for
 * a large photo. To keep the page responsive, call it in a web worker.
 */
export function encode(image: Image, target: Target): Promise<Uint8Array>;

/**
 * Encodes an image as a small file, which can be read only with the same codebook. `codebook` is the contents of the
 * `.codebook` file that `imgcalc deploy` writes; it sets the format, the size, the fit and the channels.
 */
export function encodeSmall(image: Image, codebook: Uint8Array | ArrayBuffer): Promise<Uint8Array>;

export interface Answer {
    /** The most probable class. */
    class: string;
    /** Its probability, 0 to 1. */
    confidence: number;
}

/** A running `imgcalc-host`. */
export class Host {
    /**
     * @param url The address of the host, such as "https://images.example.org". By default, the page's own.
     * @param options.model The name of a net; by default the only one that the host serves.
     * @param options.token One of the host's tokens. Anyone who can open the page can read it.
     */
    constructor(url?: string, options?: { model?: string; token?: string });

    /**
     * Encodes an image in the net's format and asks the host to classify it. If the net was deployed with `--incremental`,
     * the image is first sent in a smaller format, and is sent again only if that answer has low confidence.
     */
    classify(image: Image): Promise<Answer>;
}
